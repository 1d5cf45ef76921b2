package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/rabbitmq"
)

// ClusterSettings configures how the node finds its peers. Without listen it runs standalone.
type ClusterSettings struct {
	Name      string   // "" keeps the current name
	Listen    string   // host:port for other nodes
	Advertise string   // host:port announced to peers; an empty part means the node's own
	join      []string // host:port of peers, or DNS names with several addresses
	Expect    int      // nodes needed to form a new cluster; negative: never form one
	Witness   bool     // votes but holds no queues
	pauses    bool     // serves no clients without a majority
	tickTime  uint32   // seconds of silence after which a node's non-durable queues are deleted

	Secret       string      // shared by all nodes
	ExtraSecrets []string    // also accepted
	Encrypt      bool        // encrypt message traffic between nodes too
	TLS          TLSSettings // versions and ciphers are unused: nodes speak TLS 1.3

}

// checkCluster checks that the cluster settings are consistent with each other.
func (c *Config) checkCluster() error {
	s := &c.Cluster
	switch {
	case (s.TLS.Cert == "") != (s.TLS.Key == ""):
		return errors.New("cluster-tls-cert and cluster-tls-key belong together; set both or neither")
	case s.TLS.CA != "" && s.TLS.Cert == "":
		return errors.New("cluster-tls-ca needs a certificate of this node; set cluster-tls-cert and cluster-tls-key")
	case s.Listen != "" && s.Secret == "":
		return errors.New("--cluster-listen needs --cluster-secret: without one anybody could join")
	case s.Listen != "" || c.sources["cluster-listen"] != byDefault: // an explicitly empty value means standalone
		return nil
	}
	for _, other := range []struct {
		key   string
		given bool
	}{{"cluster-join", len(s.join) > 0}, {"cluster-advertise", s.Advertise != ""}, {"cluster-expect", s.Expect < 0 || s.Expect > 1}, {"cluster-witness", s.Witness}} {
		if other.given {
			return fmt.Errorf("%s needs cluster-listen, such as :%s; without it the node would run alone", other.key, rabbitconf.ClusterPort)
		}
	}
	return nil
}

// Others returns the addresses at which the node looks for its cluster. A host without a port gets
// this node's port.
func (s *ClusterSettings) Others() []string {
	_, port, _ := net.SplitHostPort(s.Listen)
	all := slices.Clone(s.join)
	for i, other := range all {
		if _, _, err := net.SplitHostPort(other); err != nil {
			all[i] = net.JoinHostPort(strings.Trim(other, "[]"), port)
		}
	}
	return all
}

// formingNodes parses cluster-expect.
func formingNodes(text string) (int, error) {
	if text == rabbitconf.NeverForms {
		return -1, nil
	}
	n, err := parse.Number[uint16](0, 63)(text)
	if err != nil {
		err = fmt.Errorf("%w, nor the word %s", err, rabbitconf.NeverForms)
	}
	return int(n), err
}

// partitionHandlings maps RabbitMQ's strategies to whether a node in the minority pauses.
var partitionHandlings = []parse.Choice[bool]{parse.Means("ignore", false), parse.Means("autoheal", false), parse.Means("pause_minority", true)}

// pausesMinority parses cluster-partition-handling.
func pausesMinority(text string) (bool, error) {
	if why, lacks := (rabbitmq.Entry{Key: "cluster_partition_handling", Value: text}).NotHere(); lacks {
		return false, errors.New("is not supported: " + why)
	}
	return parse.OneOf(partitionHandlings)(text)
}
