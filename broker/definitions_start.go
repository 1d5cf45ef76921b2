package broker

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"amqpd/broker/auth"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
	"amqpd/textfile"
)

// A start brings back what the store has: definitions first, then each virtual host with its exchanges,
// queues and bindings, and the messages of each queue with it.

// recover brings back definitions and messages, or makes a first start.
func (b *Broker) recover() error {
	if only, err := b.onlyMember(); err != nil {
		return err
	} else if only {
		b.log.Info("this node was in a cluster without others, and goes on without them")
		b.o.Join = joinNobody
		return b.join()
	}
	if err := b.ownDefinitions(b.state); err != nil {
		return err
	}
	b.adopt()
	b.raise()
	if !isNew(b.state.View()) {
		return nil
	}
	t := b.borrow()
	defer b.giveBack(t)
	c, err := b.first()
	if err == nil {
		_, err = b.propose(t, c, nil)
	}
	b.awaitDurable(b.store.End())
	return err
}

// raise starts everything that the definitions have, with the messages that the log
// kept.
func (b *Broker) raise() {
	t := b.borrow()
	defer b.giveBack(t)
	progress := newRecovering(b)
	for v := range b.state.View().Vhosts() {
		b.raiseVhost(t, v.Name, progress)
	}
	b.store.RecoveryDone()
	b.tellIdlePatterns()
}

// adopt makes this node the home of all queues, where some are another's.
func (b *Broker) adopt() {
	for q := range b.state.View().QueuesByID() {
		if q.Home != b.store.Node() {
			_, _, _ = b.decide(meta.AdoptQueues{Home: b.store.Node()}) // it refuses nothing
			return
		}
	}
}

// raiseVhost starts a virtual host and all that the definitions have in it,
// with the messages that were recovered.
func (b *Broker) raiseVhost(t *batch, name string, p *recovering) {
	v := newVhost(b, name)
	b.mu.Lock()
	b.vhosts[name] = v
	b.mu.Unlock()
	v.placementsDue.Store(true) // this node may have been alone until now
	view, ps := b.state.View(), v.policies.Load()
	for x := range view.Exchanges(name) {
		if d := v.addExchange(x, ps.find(x.Name, policy.TargetExchange)); d != nil {
			d.restore(p)
		}
	}
	for d := range view.Queues(name) {
		r := v.addQueue(d, ps.find(d.Name, kindOf(d.Arguments).Target()), nil)
		if q := r.here(); q != nil {
			q.restore(p)
			if at, placed := view.Placement(d.ID); placed {
				q.placed(t, at)
			}
		} else {
			b.mirrors.recoverCopy(r, p)
		}
	}
	for d := range view.Bindings(name) {
		v.addBinding(d)
	}
	// The timers start behind this: what expired while the node was down dies
	// into other queues.
	for d := range view.Queues(name) {
		if q := v.local(d.Name); q != nil {
			q.mu.Lock()
			q.arm(t.now)
			q.mu.Unlock()
		}
	}
}

// restore takes over the messages that the log kept for the queue. Its timer is
// armed once everything is there.
func (q *localQueue) restore(p *recovering) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.took = q.restoreCore(q.core, p)
	q.older = q.core.NextSeq()
	if q.core.Ready() > 0 {
		q.b.changes.touch(q) // the totals and samplers count it before anybody uses it
	}
}

// restoreCore gives core what the log kept of it, and tells before which number messages may have
// been delivered: copies on other nodes may not know.
func (r *queueRef) restoreCore(core *queue.Queue, p *recovering) (took uint64) {
	b := r.vhost.b
	unclean, stays := b.store.Unclean(), meta.Recovered(r.def.Load())
	next := b.store.RecoveredEach(core.ID(), func(some []store.Entry) {
		if stays { // nobody knows where they were to go at their time
			for i := range some {
				some[i].Expiry = 0
			}
		}
		if unclean {
			// A delivery of the last moments before a crash may have left no mark, so
			// every message may have been delivered.
			for i := range some {
				some[i].Flags |= store.FlagRedelivered
			}
		}
		core.Restore(some, 0)
		p.took(len(some))
	})
	p.raised()
	core.Restore(nil, next)
	if unclean && core.Ready() > 0 {
		b.store.Delivered(core.ID(), next)
		return next
	}
	return b.store.DeliveredUpTo(core.ID())
}

// recovering counts what a start has brought back, for the log. Only Open uses it.
type recovering struct {
	progress         *store.Progress
	queues, messages store.Count
}

// newRecovering begins to count, against what the definitions and the log have.
func newRecovering(b *Broker) *recovering {
	return &recovering{
		progress: store.NewProgress(b.log, "queues"),
		queues:   store.Count{Of: "queues", Total: b.state.View().Counts().Queues},
		messages: store.Count{Of: "messages", Total: b.store.Stats().References},
	}
}

// took counts messages.
func (r *recovering) took(messages int) {
	r.messages.Done += messages
	r.progress.Tell(r.queues, r.messages)
}

// raised counts a queue.
func (r *recovering) raised() {
	r.queues.Done++
	r.progress.Tell(r.queues, r.messages)
}

// isNew tells whether nothing was ever defined, or everything is gone.
func isNew(v *meta.View) bool {
	n := v.Counts()
	return n.Vhosts == 0 && n.Users == 0
}

// first gives the one command of a first start. A crash leaves all of it or nothing.
func (b *Broker) first() (meta.Command, error) {
	d := &b.o.Default
	users, vhosts, err := b.definedInFiles()
	if err != nil {
		return nil, err
	}
	noUser := users || d.NoUser
	if err := b.checkPassword(d.Password); err != nil && !noUser {
		return nil, fmt.Errorf("first start: user %s: %w", d.User, err)
	}
	algorithm, hash, err := auth.HashPassword(b.tuned.Load().PasswordHashing, d.Password)
	if err != nil {
		return nil, fmt.Errorf("first start: %w", err)
	}
	commands := meta.First(b.o.NodeName, "amqpd-cluster-id-"+rand.Text(), hash, algorithm)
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
	commands = append(commands, firstLimits(b.o.VhostLimits, d.Vhost)...)
	return meta.Batch{Commands: slices.DeleteFunc(commands, func(c meta.Command) bool {
		switch c.(type) {
		case meta.PutVhost, meta.PutVhostLimit:
			return users && vhosts
		case meta.PutUser, meta.PutPermission:
			return noUser
		}
		return false
	})}, nil
}

// ImportOptions say what of a definitions file is taken.
type ImportOptions struct {
	// PerVhost puts everything into Vhost, which must be there, and passes over
	// users, permissions and global parameters.
	PerVhost bool
	Vhost    string
}

// Import reads RabbitMQ's definitions and adds what they say; it removes
// nothing (management-api §13.2). The whole file is checked first: with an
// error of package meta nothing has changed. When it returns nil everything is
// in force and durable.
func (b *Broker) Import(who Actor, r io.Reader, o ImportOptions) error {
	t := b.borrow()
	defer b.giveBack(t)
	t.who = who
	_, err := b.importFrom(t, r, o)
	return err
}

// importFrom carries out the commands of definitions and waits for the log once.
func (b *Broker) importFrom(t *batch, r io.Reader, o ImportOptions) (changes int, err error) {
	commands, err := b.readDefinitions(r, o)
	if err != nil {
		return 0, err
	}
	for some := range slices.Chunk(commands, atOnce) {
		if err := b.merge(t, some); err != nil {
			return 0, err
		}
	}
	b.awaitDurable(b.store.End())
	return len(commands), nil
}

// merge adds definitions to those that are there, in as many steps as the cluster's log
// needs, and does not wait for this node's.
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
	todo.lsn = 0 // importFrom waits for all of them together
	b.finish(t, todo, nil)
	t.publishLetters()
	return nil
}

// readDefinitions gives the commands of definitions, and logs what of them has no
// effect here.
func (b *Broker) readDefinitions(r io.Reader, o ImportOptions) ([]meta.Command, error) {
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("read definitions: %w", err)
	}
	passwords := 1
	note := func(message, object, why string) {
		b.log.Warn(message, slog.String("object", object), slog.String("why", why))
	}
	options := meta.ImportOptions{
		PerVhost: o.PerVhost, Vhost: o.Vhost, Home: b.store.Node(),
		ExchangeType: b.KnownExchangeType, QueueType: b.allowsQueueType, DefaultQueueType: b.tuned.Load().DefaultQueueType,
		WithoutEffect: func(object, what string) { note("definitions: kept, without effect here", object, what) },
		Passwords:     func(n int) { passwords = n },
		HashPassword: func(algorithm, password string) (string, string, error) {
			if err := b.checkPassword(password); err != nil {
				return "", "", err
			}
			return auth.HashPasswordOf(cmp.Or(algorithm, b.tuned.Load().PasswordHashing), password, passwords)
		},
	}
	if b.tuned.Load().Lenient {
		options.LeaveOut = func(err *meta.ImportError) { note("definitions: left out", err.Object, err.Error()) }
	}
	commands, err := meta.ImportWith(bytes.NewReader(text), b.state.View(), options)
	if !errors.Is(err, meta.ErrNotJSON) {
		return commands, err
	}
	// It may be JSON as people and their editors write it.
	plain, wrong := textfile.JSON(text)
	if wrong != nil {
		return nil, fmt.Errorf("%w: %w", meta.ErrNotJSON, wrong)
	}
	return meta.ImportWith(bytes.NewReader(plain), b.state.View(), options)
}

// DefinitionsError says that the definitions file of Options cannot be read, or
// holds what cannot be.
type DefinitionsError struct{ Err error }

// Error names the file.
func (e *DefinitionsError) Error() string { return e.Err.Error() }

// Unwrap gives the reason.
func (e *DefinitionsError) Unwrap() error { return e.Err }

// loadDefinitions imports the definitions files of Options at start. What is wrong with
// them is a *DefinitionsError.
func (b *Broker) loadDefinitions() error {
	if !b.o.SkipUnchanged || b.o.Definitions == "" {
		return b.importDefinitions()
	}
	sum := sha256.New()
	err := b.eachDefinitionsFile(func(_ string, f io.Reader) error {
		_, err := io.Copy(sum, f)
		return err
	})
	if err != nil {
		return err
	}
	hash := hex.EncodeToString(sum.Sum(nil))
	if b.textParameter(importedHash, "") == hash {
		b.log.Info("definitions are unchanged and not imported again", slog.String("file", b.o.Definitions))
		return nil
	}
	if err := b.importDefinitions(); err != nil {
		return err
	}
	return b.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: importedHash, Value: []byte(strconv.Quote(hash))}})
}

// importedHash is the global parameter with the SHA-256 of the definitions that a start imported last.
const importedHash = "imported_definition_hash"

// importDefinitions imports each of the definitions files.
func (b *Broker) importDefinitions() error {
	return b.eachDefinitionsFile(func(name string, f io.Reader) error {
		t := b.borrow()
		defer b.giveBack(t)
		changes, err := b.importFrom(t, f, ImportOptions{})
		if err == nil {
			b.log.Info("definitions loaded", slog.String("file", name), slog.Int("changes", changes))
		}
		return err
	})
}

// definedInFiles tells whether the definitions files of Options have users and
// virtual hosts. loadDefinitions reports what is wrong with a file.
func (b *Broker) definedInFiles() (users, vhosts bool, err error) {
	err = b.eachDefinitionsFile(func(_ string, f io.Reader) error {
		text, err := io.ReadAll(f)
		if err != nil {
			return fmt.Errorf("read definitions: %w", err)
		}
		var file struct{ Users, Vhosts []json.RawMessage }
		if json.Unmarshal(text, &file) != nil {
			if text, err = textfile.JSON(text); err != nil {
				return err
			}
			_ = json.Unmarshal(text, &file)
		}
		users = users || len(file.Users) > 0
		vhosts = vhosts || len(file.Vhosts) > 0
		return nil
	})
	return users, vhosts, err
}

// eachDefinitionsFile opens the definitions file of Options, or each file of the
// folder that it is, in the order of their names. Names that begin with a dot are
// passed over: Kubernetes keeps a volume's own affairs under such. The error is a
// *DefinitionsError.
func (b *Broker) eachDefinitionsFile(read func(name string, f io.Reader) error) error {
	path := b.o.Definitions
	if path == "" {
		return nil
	}
	if text := b.o.DefinitionsText; text != nil {
		if err := read(path, bytes.NewReader(text)); err != nil {
			return &DefinitionsError{fmt.Errorf("definitions from %s: %w", path, err)}
		}
		return nil
	}
	files := []string{path}
	if entries, err := os.ReadDir(path); err == nil {
		files = files[:0]
		for _, e := range entries {
			if file := filepath.Join(path, e.Name()); !strings.HasPrefix(e.Name(), ".") && !isFolder(file) {
				files = append(files, file)
			}
		}
	}
	for _, file := range files {
		f, err := os.Open(filepath.Clean(file))
		if err != nil {
			return &DefinitionsError{fmt.Errorf("definitions file: %w", err)}
		}
		err = read(f.Name(), f)
		_ = f.Close()
		if err != nil {
			return &DefinitionsError{fmt.Errorf("definitions file %s: %w", file, err)}
		}
	}
	return nil
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().Type() == fs.ModeDir
}

// Verify checks the invariants of everything that the node has in memory: the
// store, each router and each queue. It returns what does not hold. It may be
// called any time, and takes as long as there are messages: it is for tests and
// diagnosis.
func (b *Broker) Verify() error {
	err := b.store.Verify()
	for d := range b.state.View().Vhosts() {
		v := b.vhost(d.Name)
		if v == nil {
			continue // going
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
