package node

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Network is a set of hosts, each in its own network namespace. The test can reach every host and cut
// the links between hosts. Network needs root and the ip program.
type Network struct {
	Hosts []Host
	// Gateway is the test's own address, which every host reaches even while it is cut off.
	Gateway string

	t    testing.TB
	name string // name of the bridge, and prefix of the namespace names
}

// NewNetwork creates a network of n hosts. It returns an error if the process lacks the privileges.
func NewNetwork(t testing.TB, n int) (*Network, error) {
	t.Helper()
	number := rand.IntN(1 << 14)
	w := &Network{t: t, name: fmt.Sprintf("amqpd%d", number)}
	subnet := fmt.Sprintf("10.%d.%d.", 192+number>>8, number&255)
	w.Gateway = subnet + "254"
	t.Cleanup(w.remove)
	if err := ip("link", "add", w.name, "type", "bridge"); err != nil {
		return nil, err
	}
	steps := []string{"addr add " + w.Gateway + "/24 dev " + w.name, "link set " + w.name + " up"}
	for i := range n {
		space, link, address := w.space(i), fmt.Sprintf("%s-%d", w.name, i), fmt.Sprint(subnet, i+1)
		w.Hosts = append(w.Hosts, Host{Address: address, Enter: []string{"ip", "netns", "exec", space}})
		steps = append(steps,
			"netns add "+space,
			"link add "+link+" type veth peer name eth0 netns "+space,
			"link set "+link+" master "+w.name+" up",
			"-n "+space+" addr add "+address+"/24 dev eth0",
			"-n "+space+" link set eth0 up",
			"-n "+space+" link set lo up")
	}
	for _, step := range steps {
		if err := ip(strings.Fields(step)...); err != nil {
			return nil, err
		}
	}
	return w, nil
}

func (w *Network) space(i int) string { return fmt.Sprintf("%s-%d", w.name, i) }

// Cut silently drops all packets from one host to another.
func (w *Network) Cut(from, to int) {
	w.t.Helper()
	w.must("-n", w.space(from), "neigh", "replace", w.Hosts[to].Address, "lladdr", "02:00:00:00:00:01", "dev", "eth0", "nud", "permanent")
}

// CutOff isolates host i from all other hosts, in both directions.
func (w *Network) CutOff(i int) {
	w.t.Helper()
	for other := range w.Hosts {
		if other != i {
			w.Cut(i, other)
			w.Cut(other, i)
		}
	}
}

// Mend restores all links.
func (w *Network) Mend() {
	w.t.Helper()
	for i := range w.Hosts {
		w.must("-n", w.space(i), "neigh", "flush", "dev", "eth0", "nud", "permanent")
	}
}

func (w *Network) must(arguments ...string) {
	w.t.Helper()
	if err := ip(arguments...); err != nil {
		w.t.Fatal(err)
	}
}

func (w *Network) remove() {
	for i := range w.Hosts {
		_ = ip("netns", "del", w.space(i))
	}
	_ = ip("link", "del", w.name)
}

func ip(arguments ...string) error {
	if out, err := exec.Command("ip", arguments...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(arguments, " "), err, out)
	}
	return nil
}

// Throttle limits both directions of host i's link to a rate such as "1mbit", until undo is called.
// It needs the tc program.
func (w *Network) Throttle(i int, rate string) (undo func()) {
	w.t.Helper()
	limit := " root tbf rate " + rate + " burst 16k latency 200ms"
	w.on(i, "tc qdisc add dev eth0"+limit)
	w.on(-1, "tc qdisc add dev "+w.space(i)+limit)
	return func() {
		w.on(i, "tc qdisc del dev eth0 root")
		w.on(-1, "tc qdisc del dev "+w.space(i)+" root")
	}
}

// Refuse makes a firewall on host i answer the other hosts with TCP resets, until undo is called. It
// hits the connections that they make, and with outgoing also those that host i makes. It needs the
// nft program.
func (w *Network) Refuse(i int, outgoing bool) (undo func()) {
	w.t.Helper()
	var others []string
	for k, h := range w.Hosts {
		if k != i {
			others = append(others, h.Address)
		}
	}
	ports := "1-32767" // below the ephemeral range
	if outgoing {
		ports = "1-65535"
	}
	w.on(i, "nft add table ip refuse; add chain ip refuse in { type filter hook input priority 0; }; "+
		"add rule ip refuse in ip saddr { "+strings.Join(others, ", ")+" } tcp dport "+ports+" reject with tcp reset")
	return func() { w.on(i, "nft delete table ip refuse") }
}

// on runs a command on host i, or outside the hosts if i is negative.
func (w *Network) on(i int, command string) {
	w.t.Helper()
	words := strings.Fields(command)
	if i >= 0 {
		words = slices.Concat(w.Hosts[i].Enter, words)
	}
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		w.t.Fatalf("%s: %v: %s", command, err, out)
	}
}
