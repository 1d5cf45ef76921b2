package broker

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"sync"

	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/declare/match"
	"amqpd/internal/broker/declare/seed"
	"amqpd/internal/broker/linkrunner"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/reach"
	"amqpd/internal/plumbing/textfile"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// Recovery loads the definitions first, and then starts each virtual host: its exchanges, its queues
// with their messages, and its bindings.

// recover restores the definitions and messages of a single node, or creates the defaults on a first
// start.
func (b *Broker) recover() error {
	if only, err := b.isOnlyMember(); err != nil {
		return err
	} else if only {
		b.log.Info("this node was the only member of its cluster and continues alone")
		b.initial.Join = joinAlone
		return b.join()
	}
	if err := b.loadLocalDefinitions(b.state); err != nil {
		return err
	}
	upgradeStart{b}.alone()
	b.adopt()
	b.startAll()
	b.mirrors.jumpAfterLosses()
	if !seed.IsNew(b.state.View()) {
		return nil
	}
	t := b.acquire()
	defer b.release(t)
	c, err := b.firstStart()
	if err == nil {
		t.who = firstStartActor
		_, err = b.propose(t, c, nil)
	}
	b.awaitDurable(b.store.End())
	if err == nil {
		b.logFirstStart(b.state.View())
	}
	return err
}

// FirstStart is the Actor.Peer of the audit entries for what a node creates at its first start.
const FirstStart = "first-start"

var firstStartActor = Actor{Via: nodeActor.Via, Peer: FirstStart}

// logFirstStart tells a new user how to log in. It shows no password but the well-known one.
func (b *Broker) logFirstStart(view *meta.View) {
	d := &b.initial.Default
	if _, created := view.User(d.User); !created {
		return
	}
	password, from := "as configured", "anywhere"
	if d.Password == "guest" {
		password = d.Password
	}
	switch auth.ReachOf(d.User, b.initial.LoopbackUsers) {
	case reach.Local:
		from = "this machine only"
	case reach.Private:
		from = "private networks only"
	}
	b.log.Info("first start: created the default login",
		slog.String("vhost", d.Vhost), slog.String("login", d.User), slog.String("password", password), slog.String("from", from))
}

// startAll starts all virtual hosts with their stored messages.
func (b *Broker) startAll() {
	t := b.acquire()
	defer b.release(t)
	progress := newRecoveryProgress(b)
	b.bin.Measure()
	undefined := b.bin.Recovery()
	b.store.SetKeeper(undefined.Keep)
	for v := range b.state.View().Vhosts() {
		b.startVhost(t, v.Name, progress)
	}
	b.dropUndelivered()
	undefined.ClaimStreams(b.streams.set.Load())
	b.streams.set.Load().RecoveryDone()
	b.store.RecoveryDone()
	undefined.Done()
	b.streams.reading.FollowNodes(false)
	defs.LogIgnoredPatterns(b.log, b.state.View())
	defs.LogIgnoredValues(b.log, b.state.View())
}

// adopt makes this node the home of all queues, if any belongs to another node.
func (b *Broker) adopt() {
	for q := range b.state.View().QueuesByID() {
		if q.Home != b.store.Node() {
			_, _, _ = b.decide(meta.AdoptQueues{Home: b.store.Node()}) // this command cannot fail
			return
		}
	}
}

// startVhost starts a virtual host with its exchanges, queues, bindings and stored messages.
func (b *Broker) startVhost(t *batch, name string, p *recoveryProgress) {
	v := newVhost(b, name)
	b.registry.mu.Lock()
	b.registry.vhosts[name] = v
	b.registry.mu.Unlock()
	v.placementsDue.Store(true) // the node may have just joined a cluster
	view, ps := b.state.View(), v.policies.Load()
	var restored []*localQueue
	for x := range view.Exchanges(name) {
		if x.ID != 0 {
			q := v.addDelayedExchange(x).own
			q.restore(p)
			restored = append(restored, q)
		}
		v.router.Put(v.exchangePolicies.Apply(x, ps.Find(x.Name, policy.TargetExchange)))
	}
	for d := range view.AllQueues(name) {
		f := &match.Result{}
		if d.DelaysFor == "" {
			f = ps.Find(d.DeclaredName(), defs.KindOf(d.Arguments).Target())
		}
		r := v.addQueue(d, f, nil)
		if q := r.here(); q != nil {
			q.restore(p)
			restored = append(restored, q)
			if at, placed := view.Placement(d.ID); placed {
				q.placed(t, at)
				q.awaitEarlierConsumers()
			}
			q.spareUndelivered()
		} else {
			b.mirrors.recoverReplica(r, p)
		}
	}
	for d := range view.Bindings(name) {
		v.histories.Bind(d, toBinding(d))
	}
	// Arm the timers last, because messages that expired during the downtime are dead-lettered to
	// other queues.
	for _, q := range restored {
		q.resume(t)
	}
}

// resume makes a restored queue finish what the stop has cut short, and arms its timer.
func (q *localQueue) resume(t *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return
	}
	q.core.Begin(t.now, &t.fx)
	q.core.ResumeOverflow()
	if !t.fx.Empty() || q.core.AwaitsDurable() || q.headers != nil {
		t.perform(q)
	}
	q.arm(t.now)
	q.wakeSender()
	q.watchMark()
}

// restore loads the queue's stored messages. The caller arms its timer once all queues exist.
func (q *localQueue) restore(p *recoveryProgress) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.deliveredBefore = q.restoreCore(q.core, p)
	q.inheritedBefore = q.core.NextSeq()
	if q.core.Ready() > 0 || q.led != nil {
		q.touchLocked() // so that totals and samples include it before its first use
	}
}

// restoreCore loads the stored messages into core. It returns the sequence number below which messages
// may have been delivered, which replicas on other nodes may not know.
func (r *queueRef) restoreCore(core *queue.Queue, p *recoveryProgress) (took uint64) {
	if r.stream != nil { // its entries in the store belong to its log
		p.addQueue()
		return 0
	}
	b := r.vhost.b
	unclean, stays := b.store.Unclean(), meta.Recovered(r.def.Load())
	next := b.store.RecoveredEach(core.ID(), func(some []store.Entry) {
		if r.delays != nil {
			r.delays.upgrade(some)
		}
		if stays {
			keepMessages(some)
		}
		if unclean {
			// The record of a delivery just before the crash may be lost, so flag every message as
			// redelivered.
			for i := range some {
				some[i].Flags |= store.FlagRedelivered
			}
		}
		core.Restore(some, 0)
		p.addMessages(len(some))
	})
	if r.delays == nil {
		p.addQueue()
	}
	core.Restore(nil, next)
	b.stats.ages.Restore(r.id, core)
	if unclean && core.Ready() > 0 {
		b.store.Delivered(core.ID(), next)
		return next
	}
	return b.store.DeliveredUpTo(core.ID())
}

// recoveryProgress logs the progress of recovery. Only Open uses it.
type recoveryProgress struct {
	progress         *store.Progress
	queues, messages store.Count
}

// newRecoveryProgress takes the totals from the definitions and the store.
func newRecoveryProgress(b *Broker) *recoveryProgress {
	return &recoveryProgress{
		progress: store.NewProgress(b.log, "queues"),
		queues:   store.Count{Of: "queues", Total: b.state.View().Counts().Queues},
		messages: store.Count{Of: "messages", Total: b.store.Stats().References},
	}
}

// addMessages counts restored messages.
func (r *recoveryProgress) addMessages(messages int) {
	r.messages.Done += messages
	r.progress.Tell(r.queues, r.messages)
}

// addQueue counts a restored queue.
func (r *recoveryProgress) addQueue() {
	r.queues.Done++
	r.progress.Tell(r.queues, r.messages)
}

// firstStart returns the default definitions as one command, so that a crash leaves all of them or
// none.
func (b *Broker) firstStart() (meta.Command, error) {
	d := &b.initial.Default
	users, vhosts, err := b.definitionsFiles().Define()
	if err != nil {
		return nil, &DefinitionsError{err}
	}
	noUser := users || d.NoUser
	if err := b.checkPassword(d.Password); err != nil && !noUser {
		return nil, fmt.Errorf("first start: user %s: %w", d.User, err)
	}
	algorithm, hash, err := auth.HashPassword(b.options.Load().PasswordHashing, d.Password)
	if err != nil {
		return nil, fmt.Errorf("first start: %w", err)
	}
	commands := meta.First(b.initial.NodeName, "amqpd-cluster-id-"+rand.Text(), hash, algorithm)
	for i, c := range commands {
		switch c := c.(type) {
		case meta.PutVhost:
			c.Vhost.Name = d.Vhost
			commands[i] = c
		case meta.PutUser:
			c.User.Name, c.User.Tags = d.User, d.Tags
			commands[i] = c
		case meta.PutPermission:
			c.Permission.User, c.Permission.Vhost = d.User, d.Vhost
			if p := d.Permission; p != nil {
				c.Permission.Configure, c.Permission.Write, c.Permission.Read = p.Configure, p.Write, p.Read
			}
			commands[i] = c
		}
	}
	return meta.Batch{Commands: slices.DeleteFunc(commands, func(c meta.Command) bool {
		switch c.(type) {
		case meta.PutVhost:
			return users && vhosts
		case meta.PutUser, meta.PutPermission:
			return noUser
		}
		return false
	})}, nil
}

// ImportOptions selects the parts of a definitions file to import.
type ImportOptions struct {
	// PerVhost imports everything into Vhost, which must exist, and skips users, permissions and
	// global parameters.
	PerVhost bool
	Vhost    string
	// ServerNamed also imports durable queues with server-generated names, as a restore needs.
	ServerNamed bool
	// KeepClusterID leaves the cluster's ID as it is, even if the file has another.
	KeepClusterID bool
	// Warn, if not nil, gets a sentence for each user of the file whose password hash cannot be verified.
	Warn func(string)
}

// Import adds definitions in RabbitMQ's format and removes nothing (management-api §13.2). The whole
// file is validated first, so an error of package meta means that nothing changed. On success all
// definitions are durable and in effect.
func (b *Broker) Import(who Actor, r io.Reader, o ImportOptions) error {
	t := b.acquire()
	defer b.release(t)
	t.who = who
	if who.Operation.Kind == "" && !who.isNode() {
		t.who.Operation.Kind = "import"
	}
	t.who.Request = cmp.Or(who.Request, rand.Text()) // the bin also keeps what the definitions file of a start overwrites
	commands, err := b.readDefinitions(r, o, b.log, nil)
	if err != nil {
		return err
	}
	return b.importCommands(t, commands)
}

// TryImport returns the definitions as they are, and as they would be after Import. It changes nothing.
func (b *Broker) TryImport(r io.Reader, o ImportOptions) (before, after *meta.View, err error) {
	commands, err := b.readDefinitions(r, o, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		return nil, nil, err
	}
	before = b.state.View()
	return before, before.After(meta.Merge{Commands: commands}), nil
}

// importCommands applies the commands of a definitions file and waits for the store once.
func (b *Broker) importCommands(t *batch, commands []meta.Command) error {
	for some := range slices.Chunk(linkrunner.WithMarks(commands), peer.CommandsPerProposal) {
		if err := b.merge(t, some); err != nil {
			return err
		}
		t.who.caller = nil // an import that has begun is finished
	}
	b.awaitDurable(b.store.End())
	return nil
}

// merge commits commands, splitting them if they exceed the size of a Raft entry. It does not wait for
// the local store.
func (b *Broker) merge(t *batch, commands []meta.Command) error {
	todo, err := b.propose(t, meta.Merge{Commands: commands}, nil)
	if half := len(commands) / 2; half > 0 && errors.Is(err, cluster.ErrTooLarge) {
		if err := b.merge(t, commands[:half]); err != nil {
			return err
		}
		return b.merge(t, commands[half:])
	}
	if err != nil {
		return err
	}
	todo.lsn = 0 // importCommands waits once for all
	b.finish(t, todo, nil)
	return nil
}

// readDefinitions parses a definitions file into commands, and logs the parts that have no effect in
// amqpd.
func (b *Broker) readDefinitions(r io.Reader, o ImportOptions, log *slog.Logger, skipped func(meta.Command)) ([]meta.Command, error) {
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("read definitions: %w", err)
	}
	text, err = textfile.JSON(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", meta.ErrNotJSON, err)
	}
	passwords := 1
	note := func(message, object, why string) {
		log.Warn(message, slog.String("object", object), slog.String("why", why))
	}
	options := meta.ImportOptions{
		PerVhost: o.PerVhost, Vhost: o.Vhost, ServerNamed: o.ServerNamed, KeepClusterID: o.KeepClusterID, Home: b.store.Node(),
		ExchangeType: b.KnownExchangeType, QueueType: b.allowsQueueType, DefaultQueueType: b.options.Load().DefaultQueueType,
		WithoutEffect: func(object, what string) { note("definitions: kept, without effect here", object, what) },
		Skipped:       skipped,
		Passwords:     func(n int) { passwords = n },
		KeepsHash:     auth.KeepsHash,
		HashPassword: func(algorithm, password string) (string, string, error) {
			if err := b.checkPassword(password); err != nil {
				return "", "", err
			}
			return auth.HashPasswordOf(cmp.Or(algorithm, b.options.Load().PasswordHashing), password, passwords)
		},
	}
	if b.options.Load().Lenient {
		options.LeaveOut = func(err *meta.ImportError) { note("definitions: left out", err.Object, err.Error()) }
	}
	commands, err := meta.Import(bytes.NewReader(text), b.state.View(), options)
	if err != nil {
		return nil, err
	}
	for _, warning := range defs.HashWarnings(commands) {
		log.Warn("definitions: a password hash cannot be verified", slog.String("why", warning))
		if o.Warn != nil {
			o.Warn(warning)
		}
	}
	return commands, nil
}

// DefinitionsError means that the file in Options.Definitions is unreadable or invalid.
type DefinitionsError struct{ Err error }

// Error returns the message, which names the file.
func (e *DefinitionsError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *DefinitionsError) Unwrap() error { return e.Err }

// loadDefinitions imports Options.Definitions at start. A problem with a file is a *DefinitionsError.
func (b *Broker) loadDefinitions() error {
	if !b.initial.SkipUnchanged || b.initial.Definitions == "" {
		return b.importDefinitions()
	}
	hash, err := b.definitionsFiles().Hash()
	if err != nil {
		return &DefinitionsError{err}
	}
	if b.textParameter(importedHash, "") == hash {
		b.log.Info("definitions are unchanged and not imported again", slog.String("file", b.initial.Definitions))
		return nil
	}
	if err := b.importDefinitions(); err != nil {
		return err
	}
	return b.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: importedHash, Value: []byte(strconv.Quote(hash))}})
}

// importedHash names the global parameter that holds the SHA-256 of the definitions last imported at a
// start.
const importedHash = "imported_definition_hash"

// importDefinitions imports each file of Options.Definitions.
func (b *Broker) importDefinitions() error {
	awaitNodes := sync.OnceFunc(b.node.AwaitPlannedNodes)
	options := ImportOptions{KeepClusterID: b.state.View().InUse()}
	logins := seed.NewLogins(b.state.View())
	err := b.definitionsFiles().Each(func(name string, text []byte) error {
		commands, err := b.readDefinitions(bytes.NewReader(text), options, b.log, b.logSkippedBinding)
		if err != nil {
			return err
		}
		commands, deleted := logins.Filter(b.state.View(), text, commands)
		if len(deleted) > 0 {
			b.log.Info("definitions: users that were deleted stay deleted, because their entries have not changed",
				slog.String("file", name), slog.Int("users", len(deleted)), slog.Any("first", deleted[:min(len(deleted), 10)]))
		}
		if slices.ContainsFunc(commands, b.createsQueue) {
			awaitNodes()
		}
		t := b.acquire()
		defer b.release(t)
		if err = b.importCommands(t, commands); err == nil {
			b.log.Info("definitions loaded", slog.String("file", name), slog.Int("changes", len(commands)))
		}
		return err
	})
	if err != nil {
		return &DefinitionsError{err}
	}
	if b.initial.Definitions == "" { // another node of the cluster may have the file
		return nil
	}
	for _, command := range logins.Record(b.state.View()) {
		err = b.Apply(command)
		if err != nil && !errors.Is(err, meta.ErrNotFound) { // another node that starts may have been faster
			return err
		}
	}
	return nil
}

// logSkippedBinding warns of a binding that a start leaves out, as RabbitMQ does, although amqpd apply would refuse its file.
func (b *Broker) logSkippedBinding(skipped meta.Command) {
	if c, isBinding := skipped.(meta.Bind); isBinding && c.Binding.Source != "" {
		b.log.Warn("definitions: a binding is left out, because its source or its destination does not exist",
			slog.String("vhost", c.Binding.Vhost), slog.String("source", c.Binding.Source), slog.String("destination", c.Binding.Destination))
	}
}

func (b *Broker) definitionsFiles() seed.Files {
	return seed.Files{Path: b.initial.Definitions, Text: b.initial.DefinitionsText, Convert: b.initial.ConvertDefinitions}
}

// Verify checks the in-memory invariants of the store, the routers and the queues, and returns the
// violations. It may be called at any time. It visits every message, so it is meant for tests and
// diagnosis.
func (b *Broker) Verify() error {
	err := errors.Join(b.store.Verify(), b.bin.Verify())
	for d := range b.state.View().Vhosts() {
		v := b.vhost(d.Name)
		if v == nil {
			continue // being deleted
		}
		err = errors.Join(err, v.verify())
	}
	return err
}

func (v *vhost) verify() error {
	err := v.router.Verify()
	for d := range v.b.state.View().Queues(v.name) {
		if q := v.local(d.Name); q != nil {
			err = errors.Join(err, q.verify())
		}
	}
	if err != nil {
		return fmt.Errorf("vhost %q: %w", v.name, err)
	}
	return nil
}

func (q *localQueue) verify() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return nil
	}
	return q.core.Verify()
}

// keepMessages keeps the messages of a recovered queue from expiring, and makes its dead letters ready again, because that
// queue has no dead-letter exchange.
func keepMessages(entries []store.Entry) {
	for i := range entries {
		if entries[i].Note() {
			queue.VoidLetterNote(&entries[i])
		} else {
			entries[i].Expiry = 0
		}
	}
}
