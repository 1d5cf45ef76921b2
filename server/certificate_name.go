package server

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/config"
)

// peerSettingTimeout limits how long a member waits for the others' settings.
const peerSettingTimeout = 5 * time.Second

// mayFollowCluster reports whether the cluster's users can have other names than RabbitMQ's default would give them.
// Every start asks, because the one that joined may have got no answer.
func (p *process) mayFollowCluster(c *config.Config) bool {
	return p.membership != nil && c.HasRabbitDefault(config.CertificateNameKey)
}

// followClusterCertificateName makes a member take the common name of a certificate as its user, if the other
// members do. The users are shared, so it would otherwise refuse clients that all others accept.
func (p *process) followClusterCertificateName(c *config.Config) {
	for user := range p.node.Definitions().Users() {
		if strings.Contains(user.Name, "CN=") { // distinguished names are in use
			return
		}
	}
	ctx, cancel := context.WithTimeout(p.ending, peerSettingTimeout)
	defer cancel()
	values, err := settingOfPeers(ctx, c, config.CertificateNameKey)
	if len(values) == 0 && err != nil {
		p.log.Warn("could not compare a setting with the other nodes", "setting", config.CertificateNameKey, "error", err)
	}
	if len(values) != 1 || !values["common_name"] {
		return
	}
	err = c.KeepOwnDefault(config.CertificateNameKey)
	if err == nil {
		err = p.settings.Reload()
	}
	if err != nil {
		p.log.Error("the other nodes use common_name, and this node could not follow them; set that", "setting", config.CertificateNameKey, "error", err)
		return
	}
	p.log.Warn("this node uses common_name like the other nodes, instead of RabbitMQ's default; set it to end this warning", "setting", config.CertificateNameKey)
}

// settingOfPeers returns the values that a setting has on the other running nodes, and the errors of those that did
// not answer. It asks through this node's socket, as a command does, which works with every release.
func settingOfPeers(ctx context.Context, c *config.Config, key string) (values map[string]bool, err error) {
	client := &http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return nodeclient.Dial(c.DataDir) },
	}}
	defer client.CloseIdleConnections()
	var nodes []struct {
		Name    string
		Running bool
	}
	err = getJSON(ctx, client, "/api/nodes?columns=name,running", &nodes)
	values = map[string]bool{}
	for _, n := range nodes {
		if !n.Running || n.Name == c.NodeName {
			continue
		}
		var setting struct{ Value string }
		failed := getJSON(ctx, client, "/api/settings/"+key+"?node="+url.QueryEscape(n.Name), &setting)
		if failed == nil {
			values[setting.Value] = true
		}
		err = errors.Join(err, failed)
	}
	return values, err
}

func getJSON(ctx context.Context, client *http.Client, path string, answer any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node"+path, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(path + ": " + response.Status)
	}
	return json.NewDecoder(response.Body).Decode(answer)
}
