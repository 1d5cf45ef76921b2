package node

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
)

// Network is a set of hosts, each in its own network namespace. The test can reach every host and cut
// the links between hosts. Network needs root and the ip program.
type Network struct {
	Hosts []Host

	t    testing.TB
	name string // name of the bridge, and prefix of the namespace names
}

// NewNetwork creates a network of n hosts. It returns an error if the process lacks the privileges.
func NewNetwork(t testing.TB, n int) (*Network, error) {
	t.Helper()
	number := rand.IntN(1 << 14)
	w := &Network{t: t, name: fmt.Sprintf("amqpd%d", number)}
	subnet := fmt.Sprintf("10.%d.%d.", 192+number>>8, number&255)
	t.Cleanup(w.remove)
	if err := ip("link", "add", w.name, "type", "bridge"); err != nil {
		return nil, err
	}
	steps := []string{"addr add " + subnet + "254/24 dev " + w.name, "link set " + w.name + " up"}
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
