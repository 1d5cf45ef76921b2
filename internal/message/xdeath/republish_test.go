package xdeath

import (
	"slices"
	"testing"

	"amqpd/amqp"
)

// republished returns a message's properties after a client has published it.
func republished(t *testing.T, p amqp.PropertyList) amqp.PropertyList {
	t.Helper()
	return properties(t, Republished(amqp.AppendHeaderPayload(nil, 5, &p), p.Headers.Append(nil)[4:]))
}

func TestOnlyDeathsSinceThePublishMakeACycle(t *testing.T) {
	var p amqp.PropertyList
	var seen Deaths
	for try := range int64(3) {
		p = republished(t, p)
		p, seen = deadLetter(t, Death{Reason: expired, Queue: "a"}, p, false)
		if seen.Cycle("b", expired) {
			t.Fatalf("try %d is dropped on its way from a to b", try)
		}
		p, seen = deadLetter(t, Death{Reason: expired, Queue: "b"}, p, false)
		if !seen.Cycle("a", expired) || !seen.Cycle("b", expired) {
			t.Fatalf("try %d could loop for ever", try)
		}
		if got := count(t, seen[0]); got != try+1 {
			t.Errorf("try %d has the count %d", try, got)
		}
	}
}

func TestRepublishedKeepsTheMeaningOfTheHeaders(t *testing.T) {
	p, _ := deadLetter(t, Death{Reason: expired, Queue: "a", Exchange: "x", Key: "k"}, amqp.PropertyList{Expiration: "5"}, false)
	deaths, _ := p.Headers.Get("x-death")
	entries, _ := deaths.Array()
	for _, v := range []amqp.Value{
		deaths, amqp.LongStr("text"), amqp.ArrayOf(), amqp.ArrayOf(amqp.Long(1), amqp.TableOf(nil), entries[0]),
	} {
		p.Headers = p.Headers.With("x-death", v)
		got, _ := republished(t, p).Headers.Get("x-death")
		if got.Kind() != v.Kind() || !slices.Equal(unordered(got), unordered(v)) {
			t.Errorf("%s becomes %s", v.Format(), got.Format())
		}
	}
}

// unordered formats the elements of an array, ignoring the order of table fields.
func unordered(v amqp.Value) (texts []string) {
	entries, _ := v.Array()
	for _, e := range entries {
		if table, is := e.Table(); is {
			texts = append(texts, table.Canonical())
		} else {
			texts = append(texts, e.Format())
		}
	}
	return texts
}
