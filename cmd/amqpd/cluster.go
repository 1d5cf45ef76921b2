package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"amqpd/broker"
	"amqpd/cluster"
	"amqpd/cluster/meta"
)

// clusterSettings say how the node finds others. Without listen it runs alone.
type clusterSettings struct {
	name      string   // "" as it was
	listen    string   // host:port for other nodes; earlier releases also use the next port
	advertise string   // host:port that others are told; "" or an empty part: the node's own
	join      []string // host:port of others, or names with many addresses
	expect    int      // nodes that form a new cluster together; below 0: this one forms none
	witness   bool     // a vote without queues
	pauses    bool     // it serves no clients without a majority

	secret       string      // what all of them know
	extraSecrets []string    // accepted besides
	encrypt      bool        // messages to other nodes, too
	tls          tlsSettings // versions and ciphers are not used: nodes speak TLS 1.3

	// membership is no setting: it is what the process that runs with these keeps of its cluster; nil if none.
	membership *membership
}

// checkCluster holds the rules between the settings of the cluster.
func (c *config) checkCluster() error {
	s := &c.cluster
	switch {
	case (s.tls.cert == "") != (s.tls.key == ""):
		return errors.New("cluster-tls-cert and cluster-tls-key belong together; set both or neither")
	case s.tls.ca != "" && s.tls.cert == "":
		return errors.New("cluster-tls-ca needs a certificate of this node; set cluster-tls-cert and cluster-tls-key")
	case s.listen != "" && s.secret == "":
		return errors.New("--cluster-listen needs --cluster-secret: without one anybody could join")
	case s.listen != "" || c.sources["cluster-listen"] != byDefault: // who empties it wants the node alone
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

// others are where the node looks for its cluster. A host without a port has this node's.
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

// start makes the broker a part of a cluster, nil where it is to run alone.
func (s *clusterSettings) start() broker.Join {
	if s.membership == nil {
		return nil
	}
	return func(c cluster.Config) (broker.Cluster, error) { return s.membership.join(s, c) }
}

// announce shows where other nodes reach this one, as clustering among its listeners.
func (s *clusterSettings) announce(b *broker.Broker) {
	a, err := net.ResolveTCPAddr("tcp", s.listen)
	if s.listen == "" || err != nil {
		return
	}
	if a.IP == nil {
		a.IP = net.IPv6unspecified
	}
	b.Announce("clustering", a)
}

// rename gives the cluster the name that the settings have for it.
func (s *clusterSettings) rename(b *broker.Broker) error {
	if s.name == "" || s.name == b.ClusterName() {
		return nil
	}
	text, err := json.Marshal(s.name)
	if err != nil {
		return err
	}
	return b.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.ClusterName, Value: text}})
}

// neverForms has a node only join others.
const neverForms = "never"

// formingNodes accepts how many nodes form a cluster together.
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

// advertised accepts a host, a host with a port, or a colon and a port. It returns host:port, with an empty part
// where the node is to use its own.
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
		return "", errors.New("is no address that another node could connect to")
	case ip == nil && strings.ContainsAny(host, ":/, @"):
		return "", errors.New("is not like host, host:port or :port")
	}
	return net.JoinHostPort(host, port), nil
}
