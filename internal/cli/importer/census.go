package importer

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/api/statekinds"
)

// Tally has the counts of one holder, by statekinds.Kind.Name. It lacks the kinds that the broker does not count.
type Tally map[string]int64

func tallyOf(h *statekinds.Holder, item object) Tally {
	t := Tally{}
	for _, k := range h.Kinds() {
		if n, err := strconv.ParseFloat(fmt.Sprint(item[k.Field]), 64); err == nil {
			t[k.Name] = int64(n)
		}
	}
	return t
}

// Messages returns the sum of all kinds.
func (t Tally) Messages() (sum int64) {
	for _, n := range t {
		sum += n
	}
	return sum
}

// Census is what a broker holds in its queues, streams and exchanges. It may be a RabbitMQ.
type Census struct {
	Held      map[archive.Source]Tally  // the keys have no Messages
	Exchanges map[archive.Source]string // the type of every exchange
}

// TakeCensus counts what a node's cluster holds.
func TakeCensus(ctx context.Context, n *nodeclient.Client) (*Census, error) {
	columns := []string{"vhost", "name", "type"}
	for _, k := range statekinds.Kinds {
		if k.Field != "" && k.Holder != statekinds.Exchange {
			columns = append(columns, k.Field)
		}
	}
	var queues []object
	if err := n.Do(ctx, http.MethodGet, "/api/queues?columns="+strings.Join(columns, ","), nil, &queues); err != nil {
		return nil, err
	}
	c := &Census{Held: map[archive.Source]Tally{}, Exchanges: map[archive.Source]string{}}
	for _, q := range queues {
		h := statekinds.Queue
		if q["type"] == "stream" {
			h = statekinds.Stream
		}
		c.Held[h.Named(Text(q["vhost"]), Text(q["name"]))] = tallyOf(h, q)
	}
	var exchanges []struct{ Vhost, Name, Type string }
	if err := n.Do(ctx, http.MethodGet, "/api/exchanges?columns=vhost,name,type", nil, &exchanges); err != nil {
		return nil, err
	}
	for _, x := range exchanges {
		s := statekinds.Exchange.Named(x.Vhost, x.Name)
		c.Exchanges[s] = x.Type
		if x.Type != "x-delayed-message" {
			continue
		}
		var details object // a list lacks the count
		if err := n.Do(ctx, http.MethodGet, nodeclient.Path("exchanges", x.Vhost, x.Name), nil, &details); err == nil {
			c.Held[s] = tallyOf(statekinds.Exchange, details)
		} else if !nodeclient.HasStatus(err, http.StatusNotFound) {
			return nil, err
		}
	}
	return c, nil
}
