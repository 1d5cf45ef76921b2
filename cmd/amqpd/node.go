package main

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"time"

	"amqpd/audit"
	"amqpd/broker"
	"amqpd/federation"
	"amqpd/mgmt"
	"amqpd/mgmt/metrics"
	"amqpd/shovel"
)

// transientShare limits transient messages to 1/transientShare of the memory limit; beyond that the
// oldest are paged to disk. The other three quarters are for everything else, including as much again
// in uncollected garbage, so the memory alarm is the last resort.
const transientShare = 4

// openBroker opens the broker on the data directory, and creates its HTTP servers.
func openBroker(c *config, p *process) (services, error) {
	o := brokerOptions(c, p.logs)
	if p.halted { // start_app is waiting for the result
		o.JoinPatience = startTimeout
	}
	logins, err := openLogins(c, p.log)
	if err != nil {
		return services{}, usageError{err}
	}
	o.Backends, o.HTTPBackends = logins.chain, logins.httpChain
	if o.DefinitionsText, err = fetchDefinitions(c); err != nil {
		return services{}, err
	}
	trail := audit.New(historyFile(c.dataDir, auditFile, p.log))
	o.Audit = slog.New(slog.NewMultiHandler(p.logs.auditHandler(), trail))
	b, err := broker.Open(o)
	if errors.Is(err, broker.ErrWeakPassword) {
		err = usageError{err}
	}
	if err != nil {
		return services{}, err
	}
	trail.Start()
	if err := c.cluster.rename(b); err != nil {
		p.log.Warn("could not rename the cluster", "name", b.ClusterName(), "wanted", c.cluster.name, "error", err)
	}
	if err := storeClusterTags(b, c.clusterTags); err != nil {
		p.log.Warn("could not store cluster-tags", "error", err)
	}
	c.cluster.announce(b)
	shovel.Start(b, shovel.Options{Log: p.log, Static: c.shovels.Static, Predeclared: c.shovels.Predeclared, TLS: logins.linkTLS})
	federation.RunWithTLS(b, p.log, logins.linkTLS)
	if _, guest := b.Definitions().User("guest"); guest && !slices.Contains(c.loopbackUsers, "guest") {
		p.log.Warn("the user guest may log in from other machines, and its default password is well known", "because_of", c.sources["loopback-users"])
	}
	if b.Definitions().Counts().Users == 0 {
		p.log.Warn("there are no users, so nobody can log in; add one to the definitions, or with rabbitmqctl add_user")
	}
	return services{
		node: audited{b, trail},
		api: mgmt.New(mgmt.Options{
			Broker: b, Log: p.log, Certificate: p.certs.expiry(), WebCertificate: p.certs.webExpiry(), Certificates: p.certs.pluginExpiries(),
			Settings: p.settings, Prefix: c.httpPrefix,
			History: historyFile(c.dataDir, ratesFile, p.log), Audit: trail,
			Restrictions: c.restrictions, SignOn: logins.signOn, TargetClusterSize: int(c.targetSize), NodeTags: c.nodeTags,
		}),
		metrics: metrics.New(metrics.Options{
			Broker: b, Log: p.log, LinesDropped: p.logs.dropped, Path: c.metricsPath, PerObject: c.metricsPerObject, Login: c.metricsLogin,
			Certificates: p.certificatesInUse, Streams: p.streams,
		}),
	}, nil
}

// brokerOptions converts the settings to broker.Options.
func brokerOptions(c *config, l logs) broker.Options {
	first := c.first
	first.Permission, first.NoUser = &c.permission, c.withoutGuest()
	return broker.Options{
		NodeName:         c.nodeName,
		Version:          version,
		Generation:       c.generation,
		DataDir:          c.dataDir,
		Log:              l.log,
		Audit:            l.audit,
		Sync:             c.sync,
		SegmentSize:      int(c.segmentSize),
		TransientMemory:  int(c.memoryLimit.of(c.totalMemory()) / transientShare),
		DiskLeft:         c.diskFreeLimit,
		ChannelMax:       c.channelMax,
		FrameMax:         c.frameMax,
		Heartbeat:        c.heartbeat,
		NoHeartbeat:      c.heartbeat == 0,
		MaxMessageSize:   c.maxMessageSize,
		RetainedMaxBytes: cmp.Or(int64(c.retainedMaxBytes), -1),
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
		Interceptors:     c.interceptors,
		EventVhost:       c.events.activeVhost(),
		RelaxedRedeclare: c.relaxedRedeclare,
		NoLocalRandom:    !c.localRandom,
		Caps:             c.caps,
		ParameterLimits:  c.parameterLimits,
		VhostLimits:      c.vhostLimits,
		VhostUsers:       c.vhostUsers,
		VhostPolicies:    c.vhostPolicies,
		CheckPassword:    c.checkPassword,
		Join:             c.cluster.start(),
		Witness:          c.cluster.witness,
		PauseMinority:    c.cluster.pauses,
		NetTickTime:      time.Duration(c.cluster.tickTime) * time.Second,
		Fatal:            l.fatal,
	}
}

// orForever converts the setting's "no timeout", which is 0, to the broker's, which is negative
// because 0 selects its default.
func orForever(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}
