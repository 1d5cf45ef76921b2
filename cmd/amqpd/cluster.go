package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"

	"amqpd/broker"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/textfile"
)

// clusterSettings say how the node finds others. Without listen it runs alone.
type clusterSettings struct {
	name    string   // "" as it was
	listen  string   // host:port of gossip; everything else between nodes is on the next port
	join    []string // host:port of others, or names with many addresses
	told    string   // host:port of one that join_cluster named, which counts instead of join; "" none
	expect  int      // nodes that form a new cluster together; below 0: this one forms none
	secret  string   // what all of them know
	witness bool     // a vote without queues
	encrypt bool     // messages to other nodes, too
	pauses  bool     // it serves no clients without a majority
}

// others are where the node looks for its cluster.
func (s *clusterSettings) others() []string {
	if s.told != "" {
		return []string{s.told}
	}
	return s.join
}

// start makes the broker a part of a cluster, nil where it is to run alone.
func (s *clusterSettings) start() broker.Join {
	if s.listen == "" {
		return nil
	}
	return func(c cluster.Config) (broker.Cluster, error) {
		if s.secret == "" {
			return nil, mistake{errors.New("--cluster-listen needs --cluster-secret: without one anybody could join")}
		}
		c.Listen, c.Join, c.Expect, c.Secret, c.Witness, c.Encrypt = s.listen, s.others(), s.expect, s.secret, s.witness, s.encrypt
		n, err := cluster.Start(c)
		if err != nil {
			return nil, err
		}
		return n, nil
	}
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

// secret accepts the text itself, or @ and the path of a file that has it.
func secret(text string) (string, error) {
	path, file := strings.CutPrefix(text, "@")
	if !file {
		return text, nil
	}
	b, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("names a file that cannot be read: %w", plainCause(err))
	}
	if text = strings.TrimSpace(string(b)); text == "" {
		return "", errors.New("names an empty file")
	}
	return text, nil
}
