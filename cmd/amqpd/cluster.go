package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"amqpd/broker"
	"amqpd/cluster/meta"
)

// clusterSettings configures how the node finds its peers. Without listen it runs standalone.
type clusterSettings struct {
	name      string   // "" keeps the current name
	listen    string   // host:port for other nodes; earlier releases also use the next port
	advertise string   // host:port announced to peers; an empty part means the node's own
	join      []string // host:port of peers, or DNS names with several addresses
	expect    int      // nodes needed to form a new cluster; negative: never form one
	witness   bool     // votes but holds no queues
	pauses    bool     // serves no clients without a majority
	tickTime  uint32   // seconds of silence after which a node's non-durable queues are deleted

	secret       string      // shared by all nodes
	extraSecrets []string    // also accepted
	encrypt      bool        // also encrypt message traffic between nodes
	tls          tlsSettings // versions and ciphers are unused: nodes speak TLS 1.3

}

// checkCluster checks that the cluster settings are consistent with each other.
func (c *config) checkCluster() error {
	s := &c.cluster
	switch {
	case (s.tls.cert == "") != (s.tls.key == ""):
		return errors.New("cluster-tls-cert and cluster-tls-key belong together; set both or neither")
	case s.tls.ca != "" && s.tls.cert == "":
		return errors.New("cluster-tls-ca needs a certificate of this node; set cluster-tls-cert and cluster-tls-key")
	case s.listen != "" && s.secret == "":
		return errors.New("--cluster-listen needs --cluster-secret: without one anybody could join")
	case s.listen != "" || c.sources["cluster-listen"] != byDefault: // an explicitly empty value means standalone
		return nil
	}
	for _, other := range []struct {
		key   string
		given bool
	}{{"cluster-join", len(s.join) > 0}, {"cluster-advertise", s.advertise != ""}, {"cluster-expect", s.expect < 0 || s.expect > 1}, {"cluster-witness", s.witness}} {
		if other.given {
			return fmt.Errorf("%s needs cluster-listen, such as :%s; without it the node would run alone", other.key, clusterPort)
		}
	}
	return nil
}

// others returns the addresses at which the node looks for its cluster. A host without a port gets
// this node's port.
func (s *clusterSettings) others() []string {
	_, port, _ := net.SplitHostPort(s.listen)
	all := slices.Clone(s.join)
	for i, other := range all {
		if _, _, err := net.SplitHostPort(other); err != nil {
			all[i] = net.JoinHostPort(strings.Trim(other, "[]"), port)
		}
	}
	return all
}

// announceCluster lists the cluster address among the node's listeners, under the protocol "clustering".
func announceCluster(b *broker.Broker, address string) {
	a, err := net.ResolveTCPAddr("tcp", address)
	if address == "" || err != nil {
		return
	}
	if a.IP == nil {
		a.IP = net.IPv6unspecified
	}
	b.Announce("clustering", a)
}

// renameCluster applies the cluster-name setting.
func renameCluster(b *broker.Broker, name string) error {
	if name == "" || name == b.ClusterName() {
		return nil
	}
	text, err := json.Marshal(name)
	if err != nil {
		return err
	}
	return b.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.ClusterName, Value: text}})
}

// neverForms is the cluster-expect value for a node that only joins existing clusters.
const neverForms = "never"

// formingNodes parses cluster-expect.
func formingNodes(text string) (int, error) {
	if text == neverForms {
		return -1, nil
	}
	n, err := number[uint16](0, 63)(text)
	if err != nil {
		err = fmt.Errorf("%w, nor the word %s", err, neverForms)
	}
	return int(n), err
}

// advertised parses host, host:port or :port. It returns host:port, in which an empty part means the
// node's own.
func advertised(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.Trim(text, "[]")
	} else if _, err := number[uint16](1, 65534)(port); err != nil {
		return "", fmt.Errorf("has a port that %w", err)
	}
	switch ip := net.ParseIP(host); {
	case ip.IsUnspecified():
		return "", errors.New("is not an address that another node could connect to")
	case ip == nil && strings.ContainsAny(host, ":/, @"):
		return "", errors.New("is not of the form host, host:port or :port")
	}
	return net.JoinHostPort(host, port), nil
}
