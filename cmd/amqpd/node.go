package main

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"time"

	"amqpd/audit"
	"amqpd/broker"
	"amqpd/memory"
	"amqpd/mgmt"
	"amqpd/mgmt/metrics"
)

// transientShare: transient messages may take one part in so many of the memory limit, the
// oldest go to disk beyond that. Three quarters are for everything else, among it as much
// again that the garbage collector has not looked at yet; so the alarm is the last resort.
const transientShare = 4

// openBroker opens the broker on the data directory, and its sites.
func openBroker(c *config, p *process) (services, error) {
	o := brokerOptions(c, p.logs)
	if p.halted { // a command waits for the answer
		o.JoinPatience = startPatience
	}
	var err error
	if o.DefinitionsText, err = fetchDefinitions(c); err != nil {
		return services{}, err
	}
	trail := audit.New(historyFile(c.dataDir, auditFile, p.log))
	o.Audit = slog.New(slog.NewMultiHandler(cmp.Or(o.Audit, o.Log).Handler(), trail))
	b, err := broker.Open(o)
	if errors.Is(err, broker.ErrWeakPassword) {
		err = mistake{err}
	}
	if err != nil {
		return services{}, err
	}
	trail.Start()
	if err := c.cluster.rename(b); err != nil {
		p.log.Warn("the cluster keeps its name", "name", b.ClusterName(), "wanted", c.cluster.name, "error", err)
	}
	c.cluster.announce(b)
	if _, guest := b.Definitions().User("guest"); guest && !slices.Contains(c.loopbackUsers, "guest") {
		p.log.Warn("the user guest may log in from other machines, and everybody knows its first password", "because_of", c.sources["loopback-users"])
	}
	if b.Definitions().Counts().Users == 0 {
		p.log.Warn("there are no users, so nobody can log in; add one to the definitions, or with rabbitmqctl add_user")
	}
	return services{
		node: audited{b, trail},
		api: mgmt.New(mgmt.Options{
			Broker: b, Log: p.log, Certificate: p.certs.expiry(), WebCertificate: p.certs.webExpiry(), Settings: p.settings, Prefix: c.httpPrefix,
			History: historyFile(c.dataDir, ratesFile, p.log), Audit: trail,
			Restrictions: c.restrictions, TargetClusterSize: int(c.targetSize),
		}),
		metrics: metrics.New(metrics.Options{
			Broker: b, Log: p.log, LinesDropped: p.logs.dropped, Path: c.metricsPath, PerObject: c.metricsPerObject, Login: c.metricsLogin,
		}),
	}, nil
}

// brokerOptions are the settings as the broker takes them.
func brokerOptions(c *config, l logs) broker.Options {
	first := c.first
	first.Permission, first.NoUser = &c.permission, c.withoutGuest()
	return broker.Options{
		NodeName:         c.nodeName,
		DataDir:          c.dataDir,
		Log:              l.log,
		Audit:            l.audit,
		Sync:             c.sync,
		SegmentSize:      int(c.segmentSize),
		TransientMemory:  int(c.memoryLimit.of(memory.Total()) / transientShare),
		DiskLeft:         c.diskFreeLimit,
		ChannelMax:       c.channelMax,
		FrameMax:         c.frameMax,
		Heartbeat:        c.heartbeat,
		NoHeartbeat:      c.heartbeat == 0,
		MaxMessageSize:   c.maxMessageSize,
		HandshakeTimeout: c.handshakeTimeout,
		ConsumerTimeout:  orForever(c.consumerTimeout),
		LoopbackUsers:    c.loopbackUsers,
		CertificateName:  c.certificateName,
		Mechanisms:       c.mechanisms,
		PasswordHashing:  c.passwordHashing,
		Definitions:      withoutSecrets(c.definitions),
		SkipUnchanged:    c.skipUnchanged,
		Lenient:          c.lenient,
		Default:          first,
		DefaultQueueType: c.defaultQueueType,
		QueueTypes:       c.queueTypes,
		Caps:             c.caps,
		VhostLimits:      c.vhostLimits,
		CheckPassword:    c.checkPassword,
		Join:             c.cluster.start(),
		Witness:          c.cluster.witness,
		PauseMinority:    c.cluster.pauses,
		Fatal:            l.fatal,
	}
}

// orForever turns the setting's 0, for ever, into the broker's, which is below
// 0 because its 0 is the default.
func orForever(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}
