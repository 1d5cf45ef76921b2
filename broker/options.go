package broker

import (
	"cmp"
	"log/slog"
	"os"
	"runtime"
	"time"

	"amqpd/broker/auth"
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
