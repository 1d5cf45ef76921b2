package world

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// importedObjects is the number of definitions that the operator can change or delete, each once.
const importedObjects = 40

// importedKind is a section of definitions.
type importedKind struct {
	section, path string
	fields        func(mark string) object // of an item, which has the mark in one of its values
	fixed         bool                     // an item can only be deleted
}

var importedKinds = []importedKind{
	{section: "users", path: "users/", fields: func(mark string) object {
		return object{"password_hash": "", "hashing_algorithm": "rabbit_password_hashing_sha256", "tags": []string{mark}}
	}},
	{section: "policies", path: "policies/%2F/", fields: func(mark string) object { return lengthPolicy(mark, 1) }},
	{section: "global_parameters", path: "global-parameters/", fields: func(mark string) object { return object{"value": mark} }},
	{section: "exchanges", path: "exchanges/%2F/", fixed: true, fields: func(mark string) object {
		return object{"vhost": "/", "type": "topic", "durable": true, "auto_delete": false, "arguments": object{"note": mark}}
	}},
}

// lengthPolicy returns a policy that drops the head of one queue.
func lengthPolicy(queue string, length int) object {
	return object{"vhost": "/", "pattern": "^" + queue + "$", "apply-to": "queues", "priority": 0, "definition": object{"max-length": length}}
}

// importedObject is an item of the old definitions.
type importedObject struct {
	importedKind
	name      string
	editedAt  time.Duration // 0 before the operator has tried
	answered  bool
	isDeleted bool
}

func (o *importedObject) oldMark() string { return o.name + "-old" }
func (o *importedObject) newMark() string { return o.name + "-new" }

// importer is an operator who imports the same old definitions again and again, and edits them in between.
type importer struct {
	*traffic
	objects []*importedObject
}

// importing has a backlog that the limit in the old definitions would discard.
func importing(t *traffic) {
	w, x := t.w, &importer{traffic: t}
	for i := range importedObjects {
		x.objects = append(x.objects, &importedObject{importedKind: anyOf(importedKinds...), name: fmt.Sprint("imported", i)})
	}
	w.must(x.importOld())
	w.put("policies/%2F/"+t.name, lengthPolicy(t.name, 100_000))
	for range shortLength {
		t.probe(w.anyNode())
	}
	w.settle()
	for _, n := range w.nodes { // each has seen the backlog before it can be cut off
		w.must(n.request("GET", "queues", nil, nil))
	}
	consumers(1)(t)
	go x.keepWorking()
	t.check = func() error { return errors.Join(x.importOld(), x.editsStay(), w.queuesHaveLengths()) }
}

// errDiscards is the result of an import that has changed nothing.
var errDiscards = errors.New("the import would discard messages")

func (x *importer) importOld() error { return x.importWith(nil) }

// importWith imports the old definitions and further policies on any node.
func (x *importer) importWith(policies []object) error {
	sections := map[string][]object{"policies": append(policies, with(lengthPolicy(x.name, 1), object{"name": x.name}))}
	for _, o := range x.objects {
		sections[o.section] = append(sections[o.section], with(o.fields(o.oldMark()), object{"name": o.name}))
	}
	text, _ := json.Marshal(sections) // it has only plain values
	n, began := x.w.anyNode(), x.w.now()
	refused, err := x.w.seams.Import(n.url(), text)
	if refused {
		err = errDiscards
	}
	x.w.logf("  operator at %v: import with %d new policies, since %.4f: %v", n, len(policies), began.Seconds(), err)
	return err
}

// keepWorking follows each edit with an import. Some imports bring a new limit, and so must be refused.
func (x *importer) keepWorking() {
	w := x.w
	limit := with(lengthPolicy(x.name, 1), object{"name": x.name + "-new", "priority": 1})
	for _, o := range x.objects {
		time.Sleep(rand.N(6 * time.Second))
		w.await(time.Minute, func() bool { return w.repaired < w.roundBegan })
		if w.ending {
			return
		}
		x.edit(o)
		if rand.N(3) > 0 {
			_ = x.importOld() // it may fail during faults
			continue
		}
		err := x.importWith([]object{limit})
		if err == nil && !w.ending && w.remembers(x.messages[0].sent) {
			w.violate("an import discards no message", "%s has got a limit below its length", x.name)
		}
	}
}

func (x *importer) edit(o *importedObject) {
	o.editedAt, o.isDeleted = x.w.now(), o.fixed || rand.N(2) == 0
	if o.isDeleted {
		o.answered = x.w.anyNode().order("DELETE", o.path+o.name, nil)
	} else {
		o.answered = x.w.anyNode().order("PUT", o.path+o.name, o.fields(o.newMark()))
	}
}

// editsStay checks that each node exports the objects as the operator has left them.
func (x *importer) editsStay() error {
	for _, n := range x.w.nodes {
		export, err := n.fetch("GET", "definitions", nil)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(x.objects, func(o *importedObject) bool {
			isOld, isNew := bytes.Contains(export, []byte(o.oldMark())), bytes.Contains(export, []byte(o.newMark()))
			if o.editedAt == 0 {
				return !isOld
			}
			return o.answered && x.w.remembers(o.editedAt) && (isOld || isNew == o.isDeleted)
		})
		if i >= 0 {
			o := x.objects[i]
			return fmt.Errorf("%v does not have %s%s as the operator left it at %.3f s", n, o.path, o.name, o.editedAt.Seconds())
		}
	}
	return nil
}

// queuesHaveLengths checks that no queue stays without statistics, and so counts as full for every import.
func (w *World) queuesHaveLengths() error {
	var queues []object
	err := w.nodes[0].request("GET", "queues?columns=name,messages", nil, &queues)
	for _, q := range queues {
		if q["messages"] == nil {
			return fmt.Errorf("%s has no length", q["name"])
		}
	}
	return err
}
