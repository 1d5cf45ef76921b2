package main

import (
	"os"
	"strings"
	"testing"
)

// long enables all cases, which take 40 minutes and 4 GiB. By default only the quick ones run.
var long = os.Getenv("AMQPD_LONG") != ""

// safeBounds lists the bounds within which all invariants must hold. The first ones are quick.
var safeBounds = []struct {
	flags string
	quick bool
}{
	{"-min 2 -copies 1 -crashes 1 -changes 2 -versions 5", true},
	{"-min 2 -drops 1 -crashes 1 -fences 1 -changes 1 -values 1", true},
	{"-min 2 -copies 2 -fences 1 -changes 2 -versions 5", true},
	{"-min 2 -loss -crashes 1 -fences 1 -changes 2 -values 1 -versions 5", true},

	// Messages that are requeued under a new number.
	{"-min 2 -values 1 -moves 1 -crashes 1 -fences 1 -changes 1", false},
	{"-min 1 -values 1 -moves 1 -crashes 1 -fences 1 -changes 1", false},
	{"-min 2 -values 2 -moves 1 -settles 1 -fences 1", false},
	{"-min 1 -copies 2 -drops 1 -fences 1 -changes 2 -values 1 -moves 1 -versions 5", false},
	{"-min 2 -drops 1 -fences 1 -changes 1 -values 1 -moves 1 -epochs 2", true},
	// Settlements in transactions.
	{"-min 2 -values 1 -commits 1 -moves 1 -crashes 1 -fences 1 -changes 1", false},
	{"-min 1 -values 2 -commits 1 -crashes 1 -fences 1", false},
	// The redelivered flag.
	{"-min 2 -values 1 -deliveries 2 -crashes 1 -fences 1 -numbers 1", false},
	{"-min 2 -values 1 -deliveries 2 -crashes 1 -fences 1 -numbers 1 -strict", false},
	{"-min 1 -copies 2 -values 1 -deliveries 2 -fences 1 -transfers 1 -changes 1 -numbers 1 -strict", false},
	{"-min 2 -values 1 -deliveries 2 -fences 1 -repeats 1 -epochs 2", false},
	{"-min 2 -terms -values 1 -deliveries 2 -transfers 2 -numbers 1 -strict", false},
	{"-min 2 -terms -values 1 -deliveries 2 -transfers 1 -numbers 1 -epochs 2 -strict", true},
	{"-min 2 -terms -values 2 -deliveries 2 -transfers 1 -numbers 2", true},
	{"-min 2 -terms -values 1 -deliveries 2 -transfers 1 -fences 1 -crashes 1 -numbers 1", false},
	// A leader that is fenced while it is running and has a lease.
	{"-min 2 -refusals 1 -values 1 -deliveries 2 -numbers 1 -epochs 2 -strict", true},
	{"-min 2 -refusals 2 -values 1 -changes 1 -commits 1", false},
	{"-min 1 -refusals 1 -values 1 -crashes 1 -changes 1", false},
	{"-min 2 -refusals 1 -values 1 -deliveries 2 -repeats 1 -numbers 1 -epochs 2", false},
	// Resends that are recognised.
	{"-min 2 -receipts -values 1 -transfers 2", true},
	{"-min 2 -receipts -values 1 -crashes 1 -fences 1 -changes 1", false},
	{"-min 2 -receipts -values 1 -moves 1 -repeats 1 -transfers 1 -epochs 2", false},
	{"-min 1 -receipts -values 2 -settles 1 -fences 1", false},
	{"-min 2 -receipts -fresh -values 1 -drops 1 -fences 1 -transfers 1 -changes 1", false},
	// A leader that knows only what was reported and sent, and connections that break.
	{"-min 2 -links -breaks 1 -values 1 -crashes 1 -fences 1 -changes 1", false},
	{"-min 2 -links -breaks 1 -values 1 -fences 1 -transfers 1 -moves 1", false},
	{"-min 1 -links -breaks 1 -values 1 -fences 1 -changes 1 -commits 1", false},
	{"-min 2 -links -values 2 -fences 1 -settles 1", false},
	// A mirror with a gap.
	{"-min 2 -copies 2 -links -gaps 1 -breaks 1 -values 1 -fences 1 -changes 1", false},
	{"-min 1 -copies 2 -links -gaps 1 -values 1 -fences 1 -changes 2 -versions 5", true},
	{"-min 1 -copies 1 -links -gaps 1 -values 2 -settles 1 -changes 1", false},
	// A mirror that rebuilds its replica.
	{"-min 2 -fresh -values 1 -moves 1 -crashes 1 -fences 1 -changes 1", false},
	{"-min 2 -fresh -values 2 -settles 1 -crashes 1 -fences 1", false},
	// Delayed acknowledgements, and a disk that keeps any subset of the unsynced data.
	{"-min 2 -late -values 1 -crashes 1 -fences 1 -transfers 1 -changes 1", false},
	{"-min 2 -late -values 2 -fences 1 -transfers 1", false},
	{"-min 2 -anyorder -crashes 1 -fences 1 -changes 1 -settles 1", false},
	// Two messages, a crash, a wrong fence, an in-sync change and a settlement.
	{"-min 1 -copies 2 -crashes 1 -fences 1 -changes 2 -versions 5 -values 1", false},
	{"-min 2 -crashes 1 -fences 1 -changes 1 -settles 1", false},
	{"-min 1 -crashes 1 -fences 1 -changes 1 -settles 1", false},
	{"-min 2 -crashes 1 -transfers 1 -changes 1 -settles 1", false},
	{"-min 2 -fences 1 -transfers 1 -changes 1 -settles 1", false},
	// Three messages, and more epochs and crashes.
	{"-min 2 -values 3 -numbers 3 -epochs 2 -versions 3 -crashes 1 -fences 1", false},
	{"-min 2 -crashes 2 -fences 1 -changes 1 -epochs 4 -versions 5 -values 1", false},
	{"-min 1 -crashes 2 -fences 1 -changes 1 -epochs 4 -versions 5 -values 1", false},
	{"-min 2 -values 3 -numbers 3 -epochs 2 -versions 3 -crashes 1 -fences 1 -changes 1 -settles 1", false},
	{"-min 2 -crashes 2 -fences 1 -changes 1 -epochs 4 -versions 5", false},
	{"-min 1 -values 2 -moves 1 -crashes 1 -fences 1 -changes 1 -numbers 3 -versions 3 -epochs 2", false},
}

func TestAllRules(t *testing.T) {
	for _, w := range safeBounds {
		if !w.quick && !long {
			continue
		}
		t.Run(w.flags, func(t *testing.T) {
			if end := explore(t, w.flags, 27); end.broken != "" || !end.exhausted {
				t.Error(end)
			} else {
				t.Log(end)
			}
		})
	}
}

// most is the set of bounds in which most disabled rules cause a violation.
const most = "-crashes 1 -fences 1 -transfers 1 -changes 1"

// leftOut lists, for each rule, bounds in which disabling it causes a violation.
var leftOut = []struct {
	rule, flags string
	slow        bool
}{
	{"fenced-stream", most, false},
	{"sync-before-ack", most, false},
	{"own-sync", most, false},
	{"leaving-awaited", most, false},
	{"joining-awaited", most, true},
	{"version", most, false},
	{"elect-in-sync", most, true},
	{"new-epoch", most, false},
	{"gate", most, false},
	{"refusal-told", most, false},
	{"epoch-in-number", most, false},
	{"loss-told", "-loss -crashes 1 -fences 1 -values 1", false},
	{"process", "-loss -crashes 1 -fences 1 -changes 2 -values 1 -versions 5", false},
	{"told-to-drop", "-drops 1 -fences 1 -changes 1 -values 1", false},
	{"fenced-acks", "-late -transfers 2 -values 1", false},
	{"least-copies", "-copies 2 -fences 1 -values 1", false},
	{"enough-copies", "-copies 1 -changes 1 -values 1", false},
	{"has-all", "-fences 1 -changes 1 -moves 1 -values 1", false},
	{"awaited-first", "-fences 1 -changes 1 -values 1", false},
	{"settle-last", "-transfers 1 -moves 1 -values 1", false},
	{"trim-unawaited", "-drops 1 -moves 1 -values 1", false},
	{"log-order", "-crashes 1 -moves 1 -values 1", false},
	{"one-connection", "-links -transfers 1 -breaks 1 -commits 1 -values 1", false},
	{"gap", "-links -copies 2 -gaps 1 -changes 1 -values 1", false},
	{"old-copy", "-fresh -transfers 1 -values 1", false},
	{"settling", "-commits 1 -fences 1 -values 1", false},
	{"commit-waits", "-commits 1 -values 1", false},
	{"horizon-first", "-transfers 1 -deliveries 2 -values 1", false},
	{"horizon-along", "-transfers 1 -deliveries 2 -values 1", false},
	{"has-horizon", "-min 1 -copies 2 -transfers 1 -changes 1 -deliveries 2 -values 1", true},
	{"term-ended", "-terms -transfers 1 -deliveries 2 -values 1 -numbers 1 -epochs 2", false},
	{"term-previous", "-terms -transfers 2 -deliveries 2 -values 1 -numbers 1", true},
	{"term-inherited", "-terms -transfers 2 -deliveries 2 -values 1 -numbers 1", true},
	{"term-caught-up", "-terms -transfers 2 -deliveries 2 -values 1 -numbers 1", true},
	{"mark-repeats", "-transfers 1 -deliveries 2 -repeats 1 -values 1 -epochs 2", true},
	{"lease", "-strict -fences 1 -deliveries 2 -values 1 -epochs 2", false},
	{"lease-awaited", "-refusals 1 -values 1", false},
	{"resend-waits", "-receipts -values 1", false},
	{"receipts-last", "-receipts -transfers 1 -values 2", false},
	{"receipts-replaced", "-receipts -transfers 2 -values 1", false},
	{"receipts-volatile", "-receipts -crashes 1 -values 1", false},
}

// A falsely refused leader can deliver a message without the flag after its successor has delivered it
// with the flag. docs/internals/replication.md §12 states this exception.
func TestFalseRefusalCostsTheFirstDelivery(t *testing.T) {
	if end := explore(t, "-refusals 1 -values 1 -deliveries 2 -numbers 1 -epochs 2 -strict -alwaysfirst", 22); end.broken == "" {
		t.Error(end)
	}
}

// Each rule is necessary: without it, a message is lost or is redelivered without the flag.
func TestWithoutEachRule(t *testing.T) {
	if len(leftOut) != len(rules) {
		t.Errorf("%d rules are left out, there are %d", len(leftOut), len(rules))
	}
	for _, m := range leftOut {
		if m.slow && !long {
			continue
		}
		t.Run(m.rule, func(t *testing.T) {
			if end := explore(t, m.flags+" -without "+m.rule, 22); end.broken == "" {
				t.Error(end)
			} else {
				t.Log(end)
			}
		})
	}
}

// explore visits all states within the bounds.
func explore(t *testing.T, flags string, room uint) result {
	t.Helper()
	if err := configure(strings.Fields(flags)); err != nil {
		t.Fatal(err)
	}
	if bounds.room = room; !long {
		bounds.room = 22
	}
	return search()
}
