package world

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"

	"amqpd/test/internal/ledger"
)

// freedoms say what the seed may choose for a flow.
type freedoms uint

const (
	anyReplicated freedoms = 1 << iota // its queue is a quorum queue or a mirrored one
	anyType                            // or has no mirror, or priorities
	anyRoute                           // its messages take one of routes
	anyLimit                           // its last queue refuses messages, or has limits that are never reached
	anyClient                          // each connection draws its protocol, and uses all that this allows
	anyTime                            // nobody may consume before the end

	anyUse   = anyRoute | anyClient | anyTime
	anything = anyUse | anyType | anyLimit
)

// vary returns the flow as the seed has it. That does not depend on the run's other flows.
func (f flow) vary(seed uint64, nodes int) *flow {
	alone := nodes == 1
	f.oneDisk = f.oneDisk || (f.byDefault && nodes == 2)
	r := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(f.name)))))
	may := func(what freedoms, oneIn int) bool { return r.IntN(oneIn) == 0 && f.varies&what != 0 }
	f.choice = r.IntN(1 << 30)
	f.moves = f.moves || f.onward
	f.late = may(anyTime, 3) || f.late || f.backlog
	if may(anyReplicated|anyType, 2) {
		f.kind, f.policy = "classic", mirrorPolicy(f.name+"$", "exactly", 3, 2)
		if may(anyType, 3) && !alone {
			f.policy, f.unmirrored, f.seamless = nil, true, false
			f.rules &^= ledger.InOrder
		}
		if may(anyType, 3) && !f.moves {
			f.arguments = with(f.arguments, object{"x-max-priority": 3})
			f.rules &^= ledger.InOrder
		}
	}
	if may(anyRoute, 2) {
		f.exchange, f.route = f.name+".in", &routes[r.IntN(len(routes))]
	}
	if may(anyClient, 2) || alone && f.varies&anyClient != 0 {
		f.speaks = allProtocols
	}
	f.refuses = may(anyLimit, 2) && !f.late
	if f.refuses && f.speaks == nil && f.varies&anyClient != 0 { // only these have a small prefetch
		f.speaks = allProtocols
	}
	switch {
	case f.refuses && f.moves: // see declareOut
		f.fifo = false
	case f.refuses && f.elsewhere: // an MQTT publisher repeats a refused message behind later ones
		f.policy = object{"pattern": "^mqtt-subscription-" + f.name + "0", "definition": object{"max-length": 3, "overflow": "reject-publish"}}
		f.fifo, f.rules = false, flagged
	case f.refuses:
		f.arguments = with(f.arguments, refusing)
	case may(anyLimit, 2) && !f.moves:
		f.arguments = with(f.arguments, object{"x-max-length": 100_000, "x-max-length-bytes": 1 << 30, "x-message-ttl": hour})
	}
	f.lingers = may(anyLimit, 2) && f.fifo && !f.moves && !f.elsewhere && !f.refuses && !f.late
	if f.lingers && f.speaks == nil {
		f.speaks = allProtocols
	}
	if may(anyType, 2) && f.onward && !f.unmirrored && !alone {
		f.toOneNode, f.unmirrored = true, true
	}
	return &f
}

// describe returns what vary has chosen.
func (f flow) describe() string {
	text := fmt.Sprintf("%s: %s %v, unmirrored %t, late %t, refuses %t", f.name, cmp.Or(f.kind, "quorum"), f.arguments, f.unmirrored, f.late, f.refuses)
	text += fmt.Sprintf(", lingers %t, to one node %t", f.lingers, f.toOneNode)
	if f.route != nil {
		text += fmt.Sprint(", route ", f.route.kind, " ", f.route.via)
	}
	return text
}

// refusing has the arguments of a queue that is often full.
var refusing = object{"x-max-length": 3, "x-overflow": "reject-publish"}

// with returns the entries of both objects.
func with(some, more object) object {
	all := object{}
	maps.Copy(all, some)
	maps.Copy(all, more)
	return all
}

// route is a way from an exchange to a queue, for messages that have a word as their key and as the header "flow".
type route struct {
	kind      string
	hit, miss func(word string) binding // one that matches, and one that nearly does; miss may be nil
	via       string                    // how a second exchange leads to that one: "", "binding" or "alternate"
}

type binding struct {
	key       string
	arguments object
}

var routes = []route{
	{kind: "direct", hit: byKey("", ""), miss: byKey("", "s")},
	{kind: "topic", hit: byKey("#.", ".#"), miss: byKey("", ".*")},
	{kind: "headers", hit: byHeaders("any"), miss: byHeaders("all")},
	{kind: "topic", hit: byKey("", ""), miss: byKey("*.", ".#"), via: "binding"},
	{kind: "direct", hit: byKey("", ""), miss: byKey("", ".#"), via: "alternate"},
	{kind: "fanout", hit: byKey("other.", "")},
}

func byKey(before, behind string) func(string) binding {
	return func(word string) binding { return binding{before + word + behind, object{}} }
}

func byHeaders(match string) func(string) binding {
	return func(word string) binding { return binding{"", object{"x-match": match, "flow": word, "absent": "yes"}} }
}

// declareRoute declares the exchanges of a route, and returns the one to bind queues to.
func (w *World) declareRoute(r *route, first string) (last string) {
	last = first + r.via
	w.put("exchanges/%2F/"+last, object{"type": r.kind, "durable": true})
	switch r.via {
	case "binding":
		w.put("exchanges/%2F/"+first, object{"type": "fanout", "durable": true})
		w.must(w.anyNode().request("POST", "bindings/%2F/e/"+first+"/e/"+last, object{}, nil))
	case "alternate":
		w.put("exchanges/%2F/"+first, object{"type": "direct", "durable": true, "arguments": object{"alternate-exchange": last}})
	}
	return last
}

// connect lays the route of a flow. A message that takes the wrong binding stays in idleQueue, which must end up empty.
func (w *World) connect(f *flow) {
	exchange := w.declareRoute(f.route, f.exchange)
	w.addBinding(exchange, f.name, f.route.hit(f.name))
	if f.route.miss != nil {
		w.addBinding(exchange, idleQueue, f.route.miss(f.name))
	}
}

func (w *World) addBinding(exchange, queue string, b binding) {
	w.must(w.anyNode().request("POST", "bindings/%2F/e/"+exchange+"/q/"+queue, object{"routing_key": b.key, "arguments": b.arguments}, nil))
}

func (w *World) bind(exchange, key, queue string) {
	w.addBinding(exchange, queue, binding{key, object{}})
}
