package broker

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"

	"amqpd/amqp"
	"amqpd/internal/api/archive"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// The cluster records how much of each source of an archive it has stored (meta.Load). A block whose answer was lost, and a
// restore that is repeated, then add no message twice. The record follows the messages, so a node that crashes between the two
// leaves a duplicate, and never a gap. A purge forgets a queue's records, because the messages are then wanted again.

// maxLoads is how many archives an object remembers.
const maxLoads = 8

// loadLocks makes the requests for one object take turns. A command that was killed may still have a request in progress.
type loadLocks [64]sync.Mutex

var loadLockSeed = maphash.MakeSeed()

func (l *loadLocks) of(key meta.LoadKey) *sync.Mutex {
	return &l[maphash.Comparable(loadLockSeed, key)%uint64(len(l))]
}

// Loaded is what the cluster has stored of archives in one object.
type Loaded struct {
	Object archive.Source `json:"object"`
	Loads  []meta.Load    `json:"loads"`
}

// loadKey returns the key of the object that takes a source's blocks.
func loadKey(view *meta.View, s archive.Source) (key meta.LoadKey, exists bool) {
	vhost, exists := view.Vhost(s.Vhost)
	switch {
	case !exists:
		return "", false
	case s.Retained:
		return meta.KeyOfTable(vhost, "retained"), true
	case s.Wills:
		return meta.KeyOfTable(vhost, "wills"), true
	case s.Sessions:
		return meta.KeyOfTable(vhost, "sessions"), true
	case s.Exchange:
		x, exists := view.Exchange(s.Vhost, s.Name)
		if !exists || x.ID == 0 {
			return "", false
		}
		return meta.KeyOfID(x.ID), true
	}
	q, exists := view.Queue(s.Vhost, s.Name)
	if !exists {
		return "", false
	}
	return meta.KeyOfID(q.ID), true
}

// loadable returns all objects that can take blocks, by their keys.
func loadable(view *meta.View) map[meta.LoadKey]archive.Source {
	objects := map[meta.LoadKey]archive.Source{}
	add := func(s archive.Source) {
		key, exists := loadKey(view, s)
		if exists {
			objects[key] = s
		}
	}
	for v := range view.Vhosts() {
		add(archive.Source{Vhost: v.Name, Retained: true})
		add(archive.Source{Vhost: v.Name, Wills: true})
		add(archive.Source{Vhost: v.Name, Sessions: true})
		for q := range view.Queues(v.Name) {
			add(archive.Source{Vhost: v.Name, Name: q.Name, Stream: q.Kind == "stream"})
		}
		for x := range view.Exchanges(v.Name) {
			add(archive.Source{Vhost: v.Name, Name: x.Name, Exchange: true})
		}
	}
	return objects
}

// Loaded returns the objects that have got blocks of archives.
func (b *Broker) Loaded() (list []Loaded) {
	view := b.state.View()
	objects := loadable(view)
	for key := range view.LoadKeys() {
		object, exists := objects[key]
		if exists {
			list = append(list, Loaded{object, view.Loads(key)})
		}
	}
	return list
}

// ForgetLoads forgets the loads with the given names in Load.Source, so that their blocks are stored again. It also deletes the
// records of objects that no longer exist.
func (b *Broker) ForgetLoads(sources []string) error {
	view := b.state.View()
	objects, forgotten := loadable(view), map[string]bool{}
	for _, source := range sources {
		forgotten[source] = true
	}
	var commands []meta.Command
	for key := range view.LoadKeys() {
		_, exists := objects[key]
		loads := view.Loads(key)
		had := len(loads)
		loads = slices.DeleteFunc(loads, func(l meta.Load) bool { return !exists || forgotten[l.Source] })
		if len(loads) < had {
			commands = append(commands, meta.RecordLoads(key, loads))
		}
	}
	return b.ApplyRecords(commands)
}

// forgetLoadsOf is called after an operator has removed messages from a queue. No lock may be held.
func (b *Broker) forgetLoadsOf(q *queueRef) {
	key := meta.KeyOfID(q.id)
	if b.state.View().Loads(key) != nil {
		_ = b.Apply(meta.RecordLoads(key, nil)) // without a majority the purge still counts, and a restore needs --again
	}
}

// loadOnce calls store for the part of a block that its target does not have yet, and records that it has.
func (b *Broker) loadOnce(to RestoreTarget, block []byte, store func(block []byte) error) error {
	object := to.source()
	key, exists := loadKey(b.state.View(), object)
	if !exists {
		return amqp.NotFound(0, "no %s that can hold messages", object)
	}
	lock := b.loadLocks.of(key)
	lock.Lock()
	defer lock.Unlock()
	load := meta.Load{Source: to.Source, Appended: to.Append}
	others := slices.DeleteFunc(b.state.View().Loads(key), func(l meta.Load) bool {
		if l.Source == to.Source {
			load = l
		}
		return l.Source == to.Source
	})
	end := to.At + int64(len(block))
	switch {
	case load.Bytes >= end:
		return nil
	case load.Bytes < to.At:
		return amqp.PreconditionFailed(0, "%s lacks the earlier messages of the archive, because it was purged or deleted meanwhile", object)
	}
	err := store(block[load.Bytes-to.At:])
	if err != nil {
		return err
	}
	load.Bytes = end
	err = b.Apply(meta.RecordLoads(key, append(others[max(len(others)-maxLoads+1, 0):], load)))
	if err != nil && !errors.As(err, new(*meta.Error)) {
		return peer.Unavailable(fmt.Sprintf("the messages of %s are stored, but not recorded: %v", object, err))
	}
	return err
}
