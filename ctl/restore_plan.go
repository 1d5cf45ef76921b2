package ctl

import (
	"bytes"
	"encoding/json"

	"amqpd/internal/importplan"
)

// planDefinitions prints the plan for the archive's definitions, and returns those to import.
func (x *restoration) planDefinitions(archived []byte) (d stagedDefinitions, err error) {
	var definitions object
	decoder := json.NewDecoder(bytes.NewReader(archived))
	decoder.UseNumber()
	err = decoder.Decode(&definitions)
	if err != nil {
		return d, fail(exitData, "the archive's definitions are invalid: %v", err)
	}
	target, err := readTarget(x.ctx, x.node)
	if err != nil {
		return d, err
	}
	x.planRetired(definitions, target)
	err = x.findExisting() // before the pause, so that a refusal interrupts no link
	if err != nil {
		return d, err
	}
	o := importplan.Options{OnlyAdd: x.flag("append"), Purges: x.flag("replace"), ServerNamed: true, Arriving: map[importplan.Name]int64{}}
	for _, s := range x.manifest.Sources {
		name := importplan.Name{Vhost: s.Vhost, Name: s.Name}
		isQueue := !s.Exchange && !s.InTable()
		if isQueue {
			o.Arriving[name] += s.Messages
		}
		switch {
		case s.Messages == 0:
		case isQueue:
			o.NeededQueues = append(o.NeededQueues, name)
		default: // a part of the table has no name, and needs only its virtual host
			o.NeededExchanges = append(o.NeededExchanges, name)
		}
	}
	x.plan, err = x.planImport(target, definitions, o)
	if err != nil {
		return d, err
	}
	planned, _ := json.Marshal(x.plan.Definitions) // what was decoded can be encoded
	d, err = splitDefinitions(planned, x.node.base.User.Username())
	if err != nil {
		return d, fail(exitData, "the archive's definitions are invalid: %v", err)
	}
	return d, nil
}
