package timeseries

import (
	"amqpd/mgmt/jsonshape"
)

// Interval is the number of seconds between samples, RabbitMQ's collect_statistics_interval.
const Interval = 5

// span keeps one sample every step seconds for age seconds.
type span struct{ step, age int64 }

// retention defines how long and at what resolution samples are kept. Its spans go from fine and short
// to coarse and long. Steps are multiples of Interval.
type retention []span

// The retention policies of management-api §5.1, with RabbitMQ's steps. Nothing is kept for
// "detailed", which only rates_mode detailed would use.
var (
	retainGlobal = retention{{5, 600}, {60, 3600}, {600, 28800}, {1800, 86400}}
	retainBasic  = retention{{5, 600}, {60, 3600}}
)

// shortened returns r with every age halved the given number of times. Six steps always remain, enough
// for a rate and a short chart.
func (r retention) shortened(halvings int) retention {
	short := make(retention, len(r))
	for i, s := range r {
		short[i] = span{s.step, max(s.age>>halvings, 6*s.step)}
	}
	return short
}

// age returns the number of seconds that the longest span reaches back.
func (r retention) age() int64 { return r[len(r)-1].age }

// choose returns the index of the finest span that reaches back age seconds, or else that of the
// longest span.
func (r retention) choose(age int64) int {
	for i, s := range r {
		if s.age >= age {
			return i
		}
	}
	return len(r) - 1
}

// RetentionPolicies reports for how many seconds samples are kept.
var RetentionPolicies = func() jsonshape.Value {
	ages := func(r retention) jsonshape.Value {
		var all []jsonshape.Value
		for _, s := range r {
			all = append(all, jsonshape.Int(s.age))
		}
		return jsonshape.List(all...)
	}
	return jsonshape.Wrap(jsonshape.Object{
		{Key: "global", Value: ages(retainGlobal)}, {Key: "basic", Value: ages(retainBasic)}, {Key: "detailed", Value: jsonshape.List(jsonshape.Int(600))},
	})
}()
