package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"amqpd/internal/cluster"
	"amqpd/internal/config"
	"amqpd/internal/plumbing/pki"
	"amqpd/mgmt"
)

// membership is the process's cluster state. It outlives the broker, which stop_app and start_app
// replace.
type membership struct {
	log      *slog.Logger
	dataDir  string
	keyring  *cluster.Keyring
	commands func(net.Conn) // accepts command connections from other machines
	joining  chan *joining  // passes each started node to the goroutine that runs the process

	loading  sync.Mutex
	loaded   config.ClusterSettings       // guarded by loading; the source of the keyring's credentials
	material atomic.Pointer[pki.Material] // of the keyring; nil without a certificate

	mu      sync.Mutex
	listen  string        // guarded by mu; port 0 is replaced once it has been picked
	latest  *cluster.Node // guarded by mu; nil before the first start
	standby io.Closer     // guarded by mu; holds the cluster port while the broker is stopped
}

// newMembership returns nil for a standalone node.
func newMembership(c *config.Config, commands func(net.Conn), log *slog.Logger) (*membership, error) {
	if c.Cluster.Listen == "" {
		return nil, refuseAloneAfterJoin(c.DataDir)
	}
	credentials, material, err := c.Cluster.Credentials(log)
	if err != nil {
		return nil, err
	}
	m := &membership{log: log, dataDir: c.DataDir, listen: c.Cluster.Listen, commands: commands, joining: make(chan *joining, 1)}
	m.keyring, err = cluster.NewKeyring(credentials)
	m.noteLoaded(c.Cluster, material)
	return m, err
}

// join starts the cluster node for a broker that has opened the data directory.
func (m *membership) join(s *config.ClusterSettings, c cluster.Config) (*joining, error) {
	c.Listen, c.Advertise, c.Witness = m.address(), s.Advertise, s.Witness
	c.Keyring, c.Encrypt, c.Private, c.Commands = m.keyring, s.Encrypt || s.TLS.Cert != "", []string{mgmt.ProxyService}, m.commands
	var err error
	if c.Join, c.Expect, err = joinTargets(s, m.dataDir); err != nil {
		return nil, err
	}
	m.endStandby()
	n, err := cluster.Start(c)
	if err != nil {
		return nil, err
	}
	m.noteStarted(n)
	j := &joining{Node: n}
	j.interrupted, j.interrupt = context.WithCancel(context.Background())
	m.joining <- j
	return j, nil
}

// noteStarted records a node. A port that it has picked is kept for later starts, because its peers know it.
func (m *membership) noteStarted(n *cluster.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = n
	if strings.HasSuffix(m.listen, ":0") {
		m.listen = n.Addr()
	}
}

// address returns the host:port for other nodes, or "" for a standalone node.
func (m *membership) address() string {
	if m == nil {
		return ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listen
}

// explain adds to the error of a cancelled start what the node is waiting for.
func (m *membership) explain(err error) error {
	if m == nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.latest == nil {
		return err
	}
	return fmt.Errorf("%w: this node %s", err, m.latest.Waits())
}

// started returns the channel of nodes that are waiting for their cluster. For a standalone node it
// returns nil, which blocks forever.
func (m *membership) started() <-chan *joining {
	if m == nil {
		return nil
	}
	return m.joining
}

// standBy keeps the cluster's port open for commands from other machines while the broker is stopped.
func (m *membership) standBy() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.standby != nil {
		return
	}
	var err error
	if m.standby, err = cluster.Standby(cluster.Config{Listen: m.listen, Keyring: m.keyring, Commands: m.commands, Log: m.log}); err != nil {
		m.log.Warn("commands from other machines cannot reach this node until start_app", "error", err)
	}
}

// endStandby releases the cluster port.
func (m *membership) endStandby() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.standby != nil {
		_ = m.standby.Close() // it only closes a listener
		m.standby = nil
	}
}

// reload reloads the secrets and certificate files. After an error the old ones stay in effect.
func (m *membership) reload(c *config.Config) error {
	if m == nil {
		return nil
	}
	s := c.Cluster
	next, err := c.Reread()
	if err != nil {
		return err
	}
	s.Secret, s.ExtraSecrets = next.Cluster.Secret, next.Cluster.ExtraSecrets
	m.loading.Lock()
	defer m.loading.Unlock()
	err = m.load(s)
	if err == nil {
		m.log.Info("reloaded the cluster credentials", "secrets", 1+len(s.ExtraSecrets))
	}
	return err
}

// reloadCertificates is like reload, but keeps the secrets: the steps of their rotation are the
// operator's to take.
func (m *membership) reloadCertificates() error {
	m.loading.Lock()
	defer m.loading.Unlock()
	return m.load(m.loaded)
}

// load puts the credentials of s into the keyring. The caller holds loading.
func (m *membership) load(s config.ClusterSettings) error {
	credentials, material, err := s.Credentials(m.log)
	if err == nil {
		err = m.keyring.Set(credentials)
	}
	if err == nil {
		m.noteLoaded(s, material)
	}
	return err
}

// noteLoaded records what the keyring holds.
func (m *membership) noteLoaded(s config.ClusterSettings, material *pki.Material) {
	m.loaded = s
	m.material.Store(material)
}

// errInterrupted aborts a broker's start when a command stops the node.
var errInterrupted = errors.New("a command stopped the node while it was waiting for its cluster")

// joining is a cluster node whose wait for its peers can be interrupted.
type joining struct {
	*cluster.Node
	interrupted context.Context
	interrupt   context.CancelFunc
}

// Registered implements broker.Cluster.
func (j *joining) Registered(ctx context.Context) error { return j.wait(ctx, j.Node.Registered) }

// Serve implements broker.Cluster.
func (j *joining) Serve(ctx context.Context) error { return j.wait(ctx, j.Node.Serve) }

func (j *joining) wait(ctx context.Context, until func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(j.interrupted, cancel)()
	err := until(ctx)
	if err != nil && j.interrupted.Err() != nil {
		return errInterrupted
	}
	return err
}
