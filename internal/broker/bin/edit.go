package bin

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"amqpd/internal/cluster/meta"
)

// Edit is what a change has done to one durable definition. It is stored as JSON and sent to other nodes, so no field may be renamed.
type Edit struct {
	Key []byte // meta.Definition.Key, which need not be UTF-8
	// Was has the encoded commands that set the object as it was. If the change has added the object, they only name it.
	Was     []byte
	IsAdded bool   `json:",omitempty"`
	Sum     []byte `json:",omitempty"` // the meta.Definition.Sum of what the change has left, or nil if it has deleted the object
	Birth   uint64 `json:",omitempty"` // of the object's virtual host
	// Deletion is the ID of the removal that has the messages of a deleted queue, exchange or virtual host, if there may be one.
	Deletion string `json:",omitempty"`
	At       int64  `json:",omitempty"` // that of the edit's record; only a list sets it
}

// NewEdit returns the form in which the bin keeps an edit. It has no password that the change has replaced or set.
func NewEdit(e meta.Edit, before *meta.View) Edit {
	d, isAdded := e.Was, e.Was.Put == nil
	if isAdded {
		d = e.Is
	}
	switch c := d.Put.(type) {
	case meta.PutUser:
		if e.Is.Put != nil { // the user stays, and so does the present password
			c.User.PasswordHash = ""
		}
		d.Put = c
	case meta.PutParameter:
		if isAdded {
			c.Parameter.Value = nil
		}
		d.Put = c
	case meta.PutQueue:
		if !isAdded && !isLedAtHome(&c.Queue, before) {
			c.Queue.ID = 0 // see Strays
		}
		d.Put = c
	}
	edit := Edit{Key: []byte(d.Key), Was: encode(d.Commands()), IsAdded: isAdded, Sum: e.Is.SumIfAny()}
	if v, exists := before.Vhost(d.Vhost); exists {
		edit.Birth = v.Birth
	}
	return edit
}

// editMemory estimates the memory of an edit besides its key and its commands.
const editMemory = 150

func usageOf(edits []Edit) usage {
	var size int64
	for i := range edits {
		size += int64(len(edits[i].Key) + len(edits[i].Was) + editMemory)
	}
	return usage{records: size, memory: size}
}

// A Loss is a definition as it was before a removal, with all that the removal has done to it.
type Loss struct {
	meta.Definition
	Edit
	// IsOfDeletion means that the definition is from the record of a deleted queue, exchange or virtual host, and has no edit.
	IsOfDeletion bool
}

// Losses are the definitions of a removal. Each comes after those that it refers to.
type Losses []Loss

// Decode reads the definitions and the edits of all parts of a removal. Several edits of one object become one loss.
func Decode(definitions [][]byte, edits []Edit) (all Losses, err error) {
	index := map[string]int{}
	add := func(e Edit, isOfDeletion bool) error {
		c, err := meta.Decode(e.Was)
		if err != nil {
			return fmt.Errorf("the definitions of the removal cannot be read: %w", err)
		}
		for _, d := range meta.DefinitionsIn(c.(meta.Merge).Commands) {
			i, isKnown := index[d.Key]
			switch {
			case !isKnown:
				index[d.Key], all = len(all), append(all, Loss{d, e, isOfDeletion})
			case !isOfDeletion:
				all[i].Edit.Sum, all[i].Deletion = e.Sum, cmp.Or(all[i].Deletion, e.Deletion)
			}
		}
		return nil
	}
	for _, e := range slices.SortedStableFunc(slices.Values(edits), func(a, b Edit) int { return cmp.Compare(a.At, b.At) }) {
		err = cmp.Or(err, add(e, false))
	}
	for _, encoded := range definitions {
		if len(encoded) > 0 {
			err = cmp.Or(err, add(Edit{Was: encoded}, true))
		}
	}
	slices.SortStableFunc(all, func(a, b Loss) int { return slices.Index(kindOrder, a.Kind) - slices.Index(kindOrder, b.Kind) })
	return all, err
}

// kindOrder lets each definition find what it refers to. A user's restrictions come before the permission that lets the user in.
var kindOrder = []string{
	"vhost", "global-parameter", "operator-policy", "policy", "exchange", "queue", "binding", "parameter", "user", "topic-permission", "permission",
}

// IsLost reports whether the removal has deleted or overwritten the object, and has not itself put the object back.
func (l *Loss) IsLost() bool {
	return !l.IsAdded && (l.Edit.Sum == nil || l.Deletion != "" || !bytes.Equal(l.Edit.Sum, l.Definition.Sum()))
}

// IsAccess reports whether the loss is that of a user or of a permission.
func (l *Loss) IsAccess() bool {
	return l.Kind == "user" || l.Kind == "permission" || l.Kind == "topic-permission"
}

// Strays is for deleted queues. A node that was down at the deletion finds the messages of its queues without their names.
// The result has the IDs that those removals would get, with their queues.
func (all Losses) Strays() map[string]meta.Definition {
	queues := map[string]meta.Definition{}
	for _, l := range all {
		if put, isQueue := l.Put.(meta.PutQueue); isQueue && put.Queue.ID != 0 && l.Edit.Sum == nil {
			queues[undefinedID(put.Queue.Home, put.Queue.ID)] = l.Definition
		}
	}
	return queues
}

// In returns the losses with another name for their virtual host. A file for amqpd apply names its virtual hosts, so the records
// of what it owns are left out.
func (all Losses) In(vhost string) (renamed Losses) {
	for _, l := range all {
		if l.Vhost != vhost && isOwnership(l.Put) {
			continue
		}
		l.Definition = meta.Define(putIn(vhost, l.Put))
		renamed = append(renamed, l)
	}
	return renamed
}

func isOwnership(c meta.Command) bool {
	put, isParameter := c.(meta.PutParameter)
	return isParameter && put.Parameter.Component == meta.ComponentChecked
}

// putIn returns the command that sets the same object in a virtual host.
func putIn(vhost string, put meta.Command) meta.Command {
	switch c := put.(type) {
	case meta.PutVhost:
		c.Vhost.Name = vhost
		return c
	case meta.PutPolicy:
		c.Policy.Vhost = vhost
		return c
	case meta.PutQueue:
		c.Queue.Vhost = vhost
		return c
	case meta.PutExchange:
		c.Exchange.Vhost = vhost
		return c
	case meta.PutParameter:
		c.Parameter.Vhost = vhost
		return meta.PutParameter{Parameter: c.Parameter.InOwnVhost()}
	case meta.PutPermission:
		c.Permission.Vhost = vhost
		return c
	case meta.PutTopicPermission:
		c.Permission.Vhost = vhost
		return c
	}
	b, _ := meta.BindingOf(put)
	b.Vhost = vhost
	return meta.NewBind(b)
}
