package broker

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"time"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/disk"
	"amqpd/policy"
	"amqpd/rabbitmq"
	"amqpd/store"
)

// Version is amqpd's own.
const Version = "0.1.0"

// product and version are what clients are told. Some decide by them what to
// expect (kombu: which form of basic.qos), so they name the broker whose
// behaviour this is; who it really is stands in "information".
const (
	product = "RabbitMQ"
	version = rabbitmq.Version
)

// platform is announced to clients.
var platform = "Go " + runtime.Version()[len("go"):]

// Options configure a broker. Zero values stand for the documented defaults,
// except that LoopbackUsers nil stands for guest.
type Options struct {
	NodeName         string // "amqpd@<hostname>"
	DataDir          string // "./amqpd-data"
	Log              *slog.Logger
	Audit            *slog.Logger         // who changed what, and who was refused; Log if nil
	Sync             store.SyncMode       // when a confirm may leave
	SegmentSize      int                  // bytes of a segment of the log; 0: store's default
	TransientMemory  int                  // bytes of transient messages kept in memory, the oldest beyond go to disk; 0: all are
	DiskLeft         uint64               // bytes of the disk that are not taken for those
	ChannelMax       uint16               // channels a connection may open; 2047
	FrameMax         uint32               // bytes; 131072
	Heartbeat        uint16               // seconds, a suggestion to clients; 60
	NoHeartbeat      bool                 // suggest no heartbeats: Heartbeat 0 is meant
	MaxMessageSize   uint32               // bytes of a body; 128 MiB
	HandshakeTimeout time.Duration        // from accept to open-ok; 10 s
	ConsumerTimeout  time.Duration        // how long a delivery may wait for its settlement; 30 min, negative: for ever
	LoopbackUsers    []string             // users that may log in from this machine only
	CertificateName  auth.CertificateName // which name in a client's certificate EXTERNAL logs in; its common name
	Mechanisms       []string             // SASL mechanisms that clients may log in with; nil: all
	PasswordHashing  string               // how new passwords are hashed, one of auth.NewHashings; the first
	Definitions      string               // path of a definitions file, or of a folder of them, loaded at each start; "" none
	Lenient          bool                 // leave out of definitions what cannot be, instead of refusing them
	Default          Default              // what a first start makes
	Witness          bool                 // in a cluster: it votes and holds no queues
	PauseMinority    bool                 // in a cluster: serve no clients while the node does not reach a majority
	Join             Join                 // makes the node a part of a cluster; nil: it runs alone
	JoinPatience     time.Duration        // how long the node may take to become a member; 0: for ever
	Fatal            func(error)          // ends the process when the log of messages cannot be written any more; os.Exit(1)
	FS               disk.FS              // where the data directory is; the system's, but for tests

	DefinitionsText  []byte                      // the content of Definitions if the caller has fetched it; nil: Definitions is a path
	SkipUnchanged    bool                        // Definitions are not imported again while their content is the same
	DefaultQueueType string                      // of durable queues that name none, in virtual hosts without a default; classic
	QueueTypes       []string                    // the types that clients may declare; nil: all
	Caps             Caps                        // limits on connections, queues and so on
	VhostLimits      []VhostLimits               // for new virtual hosts; the first rule that matches counts
	CheckPassword    func(password string) error // refuses a new password that is too weak; nil: none is
}

// defaults fills in what is not set.
func (o *Options) defaults() {
	if o.NodeName == "" {
		host, _ := os.Hostname()
		o.NodeName = "amqpd@" + host
	}
	o.DataDir = cmp.Or(o.DataDir, "./amqpd-data")
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Audit = cmp.Or(o.Audit, o.Log)
	o.ChannelMax = cmp.Or(o.ChannelMax, 2047)
	o.FrameMax = cmp.Or(o.FrameMax, 131072)
	if !o.NoHeartbeat {
		o.Heartbeat = cmp.Or(o.Heartbeat, 60)
	}
	o.MaxMessageSize = min(cmp.Or(o.MaxMessageSize, 128<<20), policy.MaxMessage)
	o.HandshakeTimeout = cmp.Or(o.HandshakeTimeout, 10*time.Second)
	o.PasswordHashing = cmp.Or(o.PasswordHashing, auth.DefaultHashing)
	o.ConsumerTimeout = cmp.Or(o.ConsumerTimeout, 30*time.Minute)
	o.Default.defaults()
}

// timeoutTick is how often deliveries that wait for their settlement are looked at.
func (o *Options) timeoutTick() time.Duration {
	return min(consumerTimeoutTick, max(o.ConsumerTimeout, time.Second))
}

// Default is the virtual host and the user that a first start makes, as RabbitMQ's
// default_vhost, default_user and so on. The zero value is "/" and guest, who may do
// everything. A definitions file that makes users makes them instead.
type Default struct {
	Vhost, User, Password string
	Tags                  []string         // nil: administrator
	NoUser                bool             // make no user, even if the definitions have none
	Permission            *auth.Permission // of User in Vhost; nil: everything
}

func (d *Default) defaults() {
	d.Vhost = cmp.Or(d.Vhost, "/")
	d.User = cmp.Or(d.User, "guest")
	d.Password = cmp.Or(d.Password, "guest")
	if d.Tags == nil {
		d.Tags = []string{"administrator"}
	}
}

// Caps are limits from the node's configuration, as opposed to those that the definitions
// set for a user or a virtual host. 0 is no limit. The caps on definitions are checked by
// the node that is asked, so simultaneous declares can exceed them by a few.
type Caps struct {
	Connections         int // of clients, on this node
	Channels            int // of clients, on this node
	ConsumersPerChannel int
	Vhosts              int // in the cluster
	Queues              int // in the cluster; an import is not held to it
	Exchanges           int // in the cluster, predeclared ones included; an import is not held to it
}

// VhostLimits are limits that a virtual host gets when it is created, if Pattern matches
// its name.
type VhostLimits struct {
	Pattern *policy.Pattern
	Limits  []meta.Limit
}

// reached tells whether count leaves no room under a cap.
func reached(count, limit int) bool { return limit > 0 && count >= limit }

// AtConnectionCap tells whether the node would refuse another client because of
// Caps.Connections.
func (b *Broker) AtConnectionCap() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.connectionCap() != nil
}

// connectionCap is the refusal of one more client connection, nil if there is room.
// REQUIRES mu.
func (b *Broker) connectionCap() *amqp.Error {
	limit := b.tuned.Load().Caps.Connections
	if !reached(len(b.conns), limit) {
		return nil
	}
	clients := 0
	for c := range b.conns {
		if c.entered != nil && !c.relayed {
			clients++
		}
	}
	if !reached(clients, limit) {
		return nil
	}
	return amqp.NotAllowed(amqp.MethodConnectionOpen, "connection refused: node connection limit (%d) is reached", limit)
}

// channelCap is the refusal of one more channel, nil if there is room. REQUIRES mu.
func (b *Broker) channelCap() *amqp.Error {
	limit := b.tuned.Load().Caps.Channels
	if limit == 0 {
		return nil
	}
	channels := 0
	for _, n := range b.channelsOf {
		channels += n
	}
	if !reached(channels, limit) {
		return nil
	}
	return amqp.NotAllowed(0, "number of channels opened on node '%s' has reached the maximum allowed limit of (%d)", b.o.NodeName, limit)
}

// consumerCap is the refusal of one more consumer on the channel, nil if there is room.
// A relayed channel was checked by the client's own node.
func (ch *channel) consumerCap() *amqp.Error {
	limit := ch.c.b.tuned.Load().Caps.ConsumersPerChannel
	if ch.c.relayed || !reached(len(ch.consumers)+len(ch.remote)+len(ch.stranded), limit) {
		return nil
	}
	return amqp.NotAllowed(amqp.MethodBasicConsume, "reached maximum (%d) of consumers per channel", limit)
}

// queueCap is the refusal of one more queue, nil if there is room.
func (b *Broker) queueCap(name string) *amqp.Error {
	limit := b.tuned.Load().Caps.Queues
	if limit == 0 || !reached(b.state.View().Counts().Queues, limit) {
		return nil
	}
	return amqp.PreconditionFailed(amqp.MethodQueueDeclare, "cannot declare queue '%s': queue limit in cluster (%d) is reached", name, limit)
}

// exchangeCap is the refusal of one more exchange, nil if there is room.
func (b *Broker) exchangeCap(vhost, name string) *amqp.Error {
	limit := b.tuned.Load().Caps.Exchanges
	if limit == 0 || !reached(b.state.View().Counts().Exchanges, limit) {
		return nil
	}
	return amqp.PreconditionFailed(amqp.MethodExchangeDeclare, "cannot declare %s: exchange limit of %d is reached", resource("exchange", vhost, name), limit)
}

// limitVhosts checks the virtual hosts that c creates against Caps.Vhosts, and returns c
// with their Options.VhostLimits added.
func (b *Broker) limitVhosts(c meta.Command) (meta.Command, error) {
	o, view := b.tuned.Load(), b.state.View()
	if o.Caps.Vhosts == 0 && len(o.VhostLimits) == 0 {
		return c, nil
	}
	var commands []meta.Command
	created := map[string]bool{}
	for _, one := range singly(c, nil) {
		commands = append(commands, one)
		put, is := one.(meta.PutVhost)
		name := put.Vhost.Name
		if _, exists := view.Vhost(name); !is || exists || created[name] {
			continue
		}
		if reached(view.Counts().Vhosts+len(created), o.Caps.Vhosts) {
			why := fmt.Sprintf("cannot create vhost '%s': vhost limit of %d is reached", name, o.Caps.Vhosts)
			return nil, &meta.Error{Err: meta.ErrLimit, Kind: "vhost", Name: name, Why: why, Limit: int64(o.Caps.Vhosts)}
		}
		created[name] = true
		commands = append(commands, firstLimits(o.VhostLimits, name)...)
	}
	if len(commands) == len(singly(c, nil)) {
		return c, nil
	}
	if _, merge := c.(meta.Merge); merge {
		return meta.Merge{Commands: commands}, nil
	}
	return meta.Batch{Commands: commands}, nil
}

// firstLimits sets the limits of the first rule that matches a virtual host.
func firstLimits(rules []VhostLimits, vhost string) (commands []meta.Command) {
	for _, rule := range rules {
		if !rule.Pattern.MatchString(vhost) {
			continue
		}
		for _, limit := range rule.Limits {
			commands = append(commands, meta.PutVhostLimit{Vhost: vhost, Limit: limit})
		}
		break
	}
	return commands
}

// Limits of the broker that are not settings. Sizes are bytes.
const (
	// batchMessages and batchOctets bound how much is published before the
	// queues are told, so that a batch stays in the processor's cache.
	batchMessages = 512
	batchOctets   = 1 << 20

	// outputChunk is the unit in which frames gather for a socket, outputSmall
	// the first piece on a quiet connection.
	outputChunk = 64 << 10
	outputSmall = 1 << 10
	// outputHigh is the backlog of one connection over which its consumers take
	// no more, outputLow the one under which they take again.
	outputHigh = 1 << 20
	outputLow  = 256 << 10
	// owedHigh is how much may wait for a client that asks and does not read
	// before it is not read from any more. It is large, because a client may
	// well write all its questions before it reads the first answer.
	owedHigh = 64 << 20
	// typicalMessage is how large the first messages of a consumer are taken to
	// be when several are chosen before one was seen.
	typicalMessage = 8 << 10
	// inlineWrites bounds how long a publisher writes other people's frames.
	inlineWrites = 4
	// publishStall is how long, at most, a batch waits for a consumer's socket
	// that it filled, so that consumers keep up with publishers.
	publishStall = 20 * time.Millisecond

	// routeCacheSize bounds the routes a connection remembers.
	routeCacheSize = 4096

	// consumerTimeoutTick is how often unacknowledged deliveries are checked.
	consumerTimeoutTick = 60 * time.Second
)
