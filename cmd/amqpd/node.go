package main

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"time"

	"amqpd/audit"
	"amqpd/broker"
	"amqpd/cluster"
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
	o := p.brokerOptions(c)
	if p.halted { // start_app is waiting for the result
		o.JoinPatience = startTimeout
	}
	logins, err := c.logins(p.log)
	if err != nil {
		return services{}, asUsage(err)
	}
	o.Backends, o.HTTPBackends = logins.chain, logins.httpChain
	if o.DefinitionsText, err = fetchDefinitions(p.ending, c); err != nil {
		return services{}, err
	}
	trail := audit.New(historyFile(c.dataDir, auditFile, p.log))
	o.Audit = slog.New(slog.NewMultiHandler(p.logs.auditHandler(), trail))
	b, err := broker.Open(o)
	if errors.Is(err, broker.ErrWeakPassword) {
		err = asUsage(err)
	}
	if err != nil {
		return services{}, err
	}
	p.breaker.connect(clientSockets, b.Abort)
	trail.Start()
	if err := renameCluster(b, c.cluster.name); err != nil {
		p.log.Warn("could not rename the cluster", "name", b.ClusterName(), "wanted", c.cluster.name, "error", err)
	}
	if err := storeClusterTags(b, c.clusterTags); err != nil {
		p.log.Warn("could not store cluster-tags", "error", err)
	}
	announceCluster(b, p.membership.address())
	shovel.Start(b, shovel.Options{Log: p.log, Static: c.shovels.Static, Predeclared: c.shovels.Predeclared, TLS: logins.linkTLS})
	federation.RunWithTLS(b, p.log, logins.linkTLS)
	if _, guest := b.Definitions().User("guest"); guest && !slices.Contains(c.loopbackUsers, "guest") {
		p.log.Warn("the user guest may log in from other machines, and its default password is well known", "because_of", c.source("loopback-users"))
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

// brokerOptions returns the options of c, with those that come from the running node.
func (p *process) brokerOptions(c *config) broker.Options {
	o := c.brokerOptions()
	o.Version, o.Log, o.Audit, o.Fatal, o.FS = p.version, p.log, p.logs.audit, p.fatal, p.fs
	if p.membership != nil {
		o.Join = func(member cluster.Config) (broker.Cluster, error) {
			member.FS = p.fs
			n, err := p.membership.join(&c.cluster, member)
			if err != nil {
				return nil, err
			}
			p.breaker.connect(nodeSockets, n.Disconnect)
			return n, nil
		}
	}
	return o
}

// brokerOptions converts the settings to broker.Options.
func (c *config) brokerOptions() broker.Options {
	first := c.first
	first.Permission, first.NoUser = &c.permission, c.withoutGuest()
	return broker.Options{
		NodeName:         c.nodeName,
		Generation:       c.generation,
		DataDir:          c.dataDir,
		Sync:             c.sync,
		SegmentSize:      int(c.segmentSize),
		TransientMemory:  int(c.memoryBytes() / transientShare),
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
		Witness:          c.cluster.witness,
		PauseMinority:    c.cluster.pauses,
		NetTickTime:      time.Duration(c.cluster.tickTime) * time.Second,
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
