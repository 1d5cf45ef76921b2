package cluster

import (
	"path/filepath"
	"strings"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// startCopy starts a copy of a node's disk on the host of another name, and stops it again. It returns the error of the start.
func (w *testCluster) startCopy(of *testNode, host string, files *disk.MemoryFS, secret string) error {
	config := w.config(host, func(c *Config) {
		c.ID, c.Secret, c.FS, c.Machine = of.config.ID, secret, files, &recorder{w: w}
		c.Join = nil
	})
	n, err := Start(config)
	if err == nil {
		n.closing.Store(true)
		n.close()
	}
	return err
}

// A copy does not start beside its original, whether the original's address is in the Raft log or in a snapshot.
func TestCopy_DoesNotStartBesideItsOriginal(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		fromLog := c.fs.Kill()
		takeSnapshots(t, c)
		fromSnapshot := c.fs.Kill()
		if err := ForceBoot(fromSnapshot, testDir); err != nil {
			t.Fatal(err)
		}
		for _, files := range []*disk.MemoryFS{fromLog, fromSnapshot} {
			if err := w.startCopy(c, "d", files, w.secret); err == nil || !strings.Contains(err.Error(), "is running at "+c.config.Listen) {
				t.Errorf("the start of the copy gives %v", err)
			}
		}
		c.propose(t, "after")
		w.same(a, b, c)
	})
}

// A copy that has met its original stays down while the original restarts, until it has another secret or the operator lets it start.
func TestCopy_StaysDown(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, _, _, c *testNode) {
		files := c.fs.Kill()
		if w.startCopy(c, "d", files, w.secret) == nil {
			t.Fatal("the copy starts")
		}
		c.kill()
		marker := filepath.Join(testDir, copyPrefix+c.Node.config.Keyring.all()[0].label)
		if err := w.startCopy(c, "d", files, w.secret); err == nil || !strings.HasSuffix(err.Error(), "delete "+marker) {
			t.Errorf("without the original, the start gives %v", err)
		}
		if err := w.startCopy(c, "d", files.Kill(), "the secret of staging"); err != nil {
			t.Errorf("with another secret: %v", err)
		}
		if err := files.Remove(marker); err != nil {
			t.Fatal(err)
		}
		if err := w.startCopy(c, "d", files, w.secret); err != nil {
			t.Errorf("without the file: %v", err)
		}
	})
}

// Nodes that return at each other's addresses are no copies.
func TestCopy_NotAfterASwapOfAddresses(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		at := func(host string) func(*Config) {
			return func(c *Config) { c.Listen, c.Network = hostOf(host)+":7946", w.network.Host(hostOf(host)) }
		}
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		a, b, c = w.start("a", at("b")), w.start("b", at("a")), w.start("c", at("d"))
		w.ready(a, b, c)
		w.same(a, b, c)
	})
}
