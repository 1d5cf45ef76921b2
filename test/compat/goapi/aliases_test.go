// Package goapi compiles uses of the released names that apidiff cannot follow. The script check compares all others.
package goapi

import (
	"context"
	"time"

	"amqpd/broker"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

var (
	_ interface {
		RunLinks(broker.LinkKind)
		Links() []broker.LinkStatus
		LocalLinks() []broker.LinkStatus
		RestartLink(broker.Actor, broker.LinkStatus) error
		RetainedTotals() broker.RetainedTotals
	} = new(broker.Broker)

	_ interface {
		Leased() bool
		Gate(context.Context) error
		SetState(string, error)
		Describe(func(*broker.LinkStatus))
		Finish(*meta.Parameter) error
	} = &broker.LinkRun{LinkSpec: broker.LinkSpec{}, Epoch: uint64(1)}

	_ = broker.LinkKind{
		Name: "", PerExchange: true, PerQueue: true,
		Derive: func(broker.LinkDefinitions) []broker.LinkSpec { return nil }, Run: func(context.Context, *broker.LinkRun) {},
		Static: []broker.LinkSpec{{Vhost: "", Name: "", Version: "", Queue: "", Pinned: true, Details: map[string]string{}, Config: any(nil)}},
	}
	_ = broker.LinkDefinitions{Vhost: "", View: new(meta.View), Policies: new(policy.Matcher)} == broker.LinkDefinitions{}
	_ = broker.LinkStatus{
		Kind: "", Vhost: "", Name: "", Static: true, Node: "", State: broker.LinkStarting, Since: time.Time{}, Paused: true,
		Error: "", ErrorAt: time.Time{}, Details: map[string]string{}, Counters: map[string]int64{},
	}
	_ = broker.RetainedTotals{
		Messages: int(1), Sessions: int(1), Wills: int(1), Tombstones: int(1), Lagging: int(1),
		Bytes: int64(1), LargestBytes: int64(1), MaxBytes: int64(1), Refused: uint64(1),
	} == broker.RetainedTotals{}
)

// The defaults of new virtual hosts, with all their released fields.
var _ = broker.Options{
	VhostLimits:   []broker.VhostLimits{{Pattern: new(policy.Pattern), Limits: []meta.Limit{}}},
	VhostUsers:    []broker.VhostUser{{Pattern: new(policy.Pattern), Name: "", Password: "", Tags: []string{}, Permission: auth.Permission{}}},
	VhostPolicies: []broker.VhostPolicy{{Pattern: new(policy.Pattern), Policy: policy.Policy{}}},
}
