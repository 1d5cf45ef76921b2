package ctl

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"amqpd/internal/archive"
	"amqpd/internal/holdings"
)

// tally has the counts of one holder, by holdings.Kind.Name. It lacks the kinds that the broker does not count.
type tally map[string]int64

func tallyOf(h *holdings.Holder, item object) tally {
	t := tally{}
	for _, k := range h.Kinds() {
		if n, err := strconv.ParseFloat(fmt.Sprint(item[k.Field]), 64); err == nil {
			t[k.Name] = int64(n)
		}
	}
	return t
}

func (t tally) messages() (sum int64) {
	for _, n := range t {
		sum += n
	}
	return sum
}

// census is what a broker holds in its queues, streams and exchanges. It may be a RabbitMQ.
type census struct {
	held      map[archive.Source]tally  // the keys have no Messages
	exchanges map[archive.Source]string // the type of every exchange
}

// takeCensus counts what a node's cluster holds.
func takeCensus(ctx context.Context, n *node) (*census, error) {
	columns := []string{"vhost", "name", "type"}
	for _, k := range holdings.Kinds {
		if k.Field != "" && k.Holder != holdings.Exchange {
			columns = append(columns, k.Field)
		}
	}
	var queues []object
	if err := n.do(ctx, http.MethodGet, "/api/queues?columns="+strings.Join(columns, ","), nil, &queues); err != nil {
		return nil, err
	}
	c := &census{held: map[archive.Source]tally{}, exchanges: map[archive.Source]string{}}
	for _, q := range queues {
		h := holdings.Queue
		if q["type"] == "stream" {
			h = holdings.Stream
		}
		c.held[h.Named(text(q["vhost"]), text(q["name"]))] = tallyOf(h, q)
	}
	var exchanges []struct{ Vhost, Name, Type string }
	if err := n.do(ctx, http.MethodGet, "/api/exchanges?columns=vhost,name,type", nil, &exchanges); err != nil {
		return nil, err
	}
	for _, x := range exchanges {
		s := holdings.Exchange.Named(x.Vhost, x.Name)
		c.exchanges[s] = x.Type
		if x.Type != "x-delayed-message" {
			continue
		}
		var details object // a list lacks the count
		if err := n.do(ctx, http.MethodGet, path("exchanges", x.Vhost, x.Name), nil, &details); err == nil {
			c.held[s] = tallyOf(holdings.Exchange, details)
		} else if !hasStatus(err, http.StatusNotFound) {
			return nil, err
		}
	}
	return c, nil
}

// restoreRoute returns the path that takes the blocks of a source.
func restoreRoute(s archive.Source) string {
	if s.InTable() {
		return path("restore", holdings.HolderOf(s).Route, s.Vhost)
	}
	return path("restore", holdings.HolderOf(s).Route, s.Vhost, s.Name)
}
