package statekinds

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/statekinds"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/internal/native"
	"amqpd/test/node"
)

// sample is some state of one kind.
type sample struct {
	stored string // the constants under which it is stored; see TestList_IsComplete
	make   func(c *client)
	// check uses the state up and leaves later state behind, so it passes again only after a complete rollback.
	check func(c *client)
}

var (
	stream       = amqp.Table{"x-queue-type": "stream"}
	fromFirst    = amqp.Table{"x-stream-offset": "first"}
	subscription = frame.Terminus{
		Kind: frame.KindSource, Address: "news", Capabilities: []string{"topic"}, Durable: 1, Expiry: "never", Filter: native.Selector("size > 3"),
	}
)

func key(k string) amqp.Table { return amqp.Table{"x-deduplication-header": k} }
func numbered(n int) amqp.Table {
	return amqp.Table{"x-stream-producer": "till", "x-stream-sequence": n}
}

// samples has a sample for each name in statekinds.Kinds.
var samples = map[string]sample{
	"ready messages": {"Plain", func(c *client) {
		c.declare("ready", amqp.Table{"x-group-by": "who"})
		for _, body := range strings.Split("abcdefghijklmnopqrstuvwxyz", "") {
			c.put("ready", body, amqp.Table{"who": "one"})
		}
	}, func(c *client) {
		c.take("ready", strings.Split("abcdefghijklmnopqrstuvwxyz", "")...)
		c.put("ready", "later", nil)
	}},
	"unacknowledged messages": {"", func(c *client) {
		c.declare("held", nil)
		c.put("held", "1", nil)
		c.hold("held")
	}, func(c *client) { c.take("held", "1") }},
	"delayed messages": {"", func(c *client) {
		c.declare("delayed", amqp.Table{"x-delayed-delivery": true, "x-delayed-retry-min": hour})
		c.put("delayed", "failed", nil)
		must.OK(c.t, c.hold("delayed").Reject(true))
		c.put("delayed", "late", amqp.Table{"x-delay": hour})
	}, func(c *client) {
		c.shows("queues/%2F/delayed?columns=messages_delayed", ":2}")
		c.take("delayed")
		c.put("delayed", "later", amqp.Table{"x-delay": hour})
	}},
	"prepared messages": {"Prepared Cancellable", func(c *client) {
		c.declare("prepared", amqp.Table{"x-prepared-messages": true, "x-delayed-delivery": true})
		c.put("prepared", "open", amqp.Table{"x-prepare": "open"})
		c.put("prepared", "timer", amqp.Table{"x-cancellable": "timer", "x-delay": hour})
	}, func(c *client) {
		c.take("prepared")
		c.put("prepared", "", amqp.Table{"x-commit": "open"})
		c.put("prepared", "", amqp.Table{"x-commit": "timer"})
		c.take("prepared", "open")
	}},
	"deduplication keys and decisions": {"Committed RolledBack", func(c *client) {
		c.declare("keys", amqp.Table{"x-message-deduplication": true, "x-prepared-messages": true, "x-cache-ttl": hour})
		c.put("keys", "left", key("left"))
		c.put("keys", "yes", amqp.Table{"x-prepare": "yes"})
		c.put("keys", "", amqp.Table{"x-commit": "yes"})
		c.put("keys", "", amqp.Table{"x-rollback": "no"})
		c.take("keys", "left", "yes")
		c.put("keys", "queued", key("queued"))
	}, func(c *client) {
		for _, k := range []string{"left", "queued", "new"} {
			c.put("keys", k, key(k))
		}
		c.equal("a rollback after the commit", c.send("", "keys", "", amqp.Table{"x-rollback": "yes"}), false)
		c.equal("a prepare after the rollback", c.send("", "keys", "", amqp.Table{"x-prepare": "no"}), false)
		c.take("keys", "queued", "new")
	}},
	"durable subscriptions": {"", func(c *client) {
		native.Receive(c.t, c.Addr, subscription, 0)
		native.Put(c.t, c.Addr, "/topic/news", native.Bare("earlier"))
	}, func(c *client) {
		c.send("amq.topic", "news", "unwanted", amqp.Table{"size": 1})
		c.send("amq.topic", "news", "wanted later", amqp.Table{"size": 9})
		got := native.Receive(c.t, c.Addr, subscription, 2)
		c.equal("the subscription's messages", bytes.Contains(got[0], []byte("earlier")) && bytes.Contains(got[1], []byte("later")), true)
	}},
	"original bytes of AMQP 1.0 messages": {"", func(c *client) {
		c.declare("native", nil)
		native.Put(c.t, c.Addr, "/queues/native", native.Bare("exact"))
	}, func(c *client) {
		c.equal("the bytes are kept", bytes.HasSuffix(native.Take(c.t, c.Addr, "/queues/native"), native.Bare("exact")), true)
	}},
	"stream messages": {"Chunk End Restart Mark", func(c *client) {
		c.declare("log", stream)
		c.put("log", "0", nil)
	}, func(c *client) {
		c.put("log", "1", nil)
		c.read("log", fromFirst, "0", "1")
		var log struct {
			Next int64 `json:"next_offset"`
		}
		const jump = 1 << 40 // after a restore, new messages have offsets that the stream cannot have used before
		must.Eventually(c.t, "the stream's next offset is 2, or has jumped", func() bool {
			c.get("queues/%2F/log", &log)
			return log.Next == 2 || log.Next > jump
		})
	}},
	"stored offsets": {"Offset", func(c *client) {
		c.declare("groups", stream)
		c.read("groups", amqp.Table{"x-stream-group": "none"})
		c.put("groups", "0", nil)
		c.put("groups", "1", nil)
		c.Ask(http.MethodPut, "/api/stream/%2F/groups/offsets/half", `{"offset":1}`)
	}, func(c *client) {
		c.read("groups", amqp.Table{"x-stream-group": "none"}, "0", "1")
		c.read("groups", amqp.Table{"x-stream-group": "half"}, "1")
	}},
	"producer sequences": {"Sequence", func(c *client) {
		c.declare("named", stream)
		c.put("named", "7", numbered(7))
	}, func(c *client) {
		c.put("named", "7 again", numbered(7))
		c.put("named", "8", numbered(8))
		c.read("named", fromFirst, "7", "8")
	}},
	"messages of delayed exchanges": {"", func(c *client) {
		must.OK(c.t, c.ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
		c.send("later", "", "late", amqp.Table{"x-delay": hour})
	}, func(c *client) {
		c.shows("exchanges/%2F/later?columns=messages_delayed", ":1}")
		c.send("later", "", "later", amqp.Table{"x-delay": hour})
	}},
	"retained messages": {"KindMessage", func(c *client) {
		c.Retain("/", map[string]string{"door": "open"})
	}, func(c *client) {
		c.shows("mqtt/retained/%2F/door", `"open"`)
		c.Retain("/", map[string]string{"door": "shut"})
	}},
	"delayed wills": {"KindWill", func(c *client) {
		c.declare("wills", nil)
		must.OK(c.t, c.ch.QueueBind("wills", "gone", "amq.topic", false, nil))
		c.device("buoy", true, "sunk").conn.Close()
		c.shows("backup/state", "sunk")
	}, func(c *client) {
		c.take("wills")
		c.device("buoy", true, "").conn.Close() // a new session ends the old one
		c.take("wills", "sunk")
	}},
	"session states": {"KindSession", func(c *client) {
		c.declare("meters", nil)
		must.OK(c.t, c.ch.QueueBind("meters", "kwh", "amq.topic", false, nil))
		d := c.device("meter", false, "")
		d.call(0x34, field("kwh")+"\x00\x07\x00once") // with QoS 2, and never released
		d.conn.Close()
	}, func(c *client) {
		c.device("meter", false, "").call(0x3c, field("kwh")+"\x00\x07\x00once")
		c.take("meters", "once")
	}},
	"positions in remote streams": {"", func(c *client) {
		far := connect(c.t, amqpd.Start(c.t))
		far.declare("feed", stream)
		c.shovel("feed", "amqp://"+far.Addr, "feed", "fed")
		far.put("feed", "0", nil)
		c.take("fed", "0")
		c.shows("backup/state", `"next":1`)
	}, func(c *client) {
		var parameter struct{ Value map[string]any }
		c.get("parameters/shovel/%2F/feed", &parameter)
		far := connect(c.t, node.Remote(c.t, strings.TrimPrefix(parameter.Value["src-uri"].(string), "amqp://"), ""))
		far.put("feed", "1", numbered(1))
		c.run(0, "ctl", "resume_links")
		c.take("fed", "1")
	}},
	"recent histories": {"", func(c *client) {
		must.OK(c.t, c.ch.ExchangeDeclare("recent", "x-recent-history", true, false, false, false, nil))
		c.send("recent", "", "old", nil)
	}, func(c *client) {
		c.declare("newcomer", nil)
		must.OK(c.t, c.ch.QueueBind("newcomer", "", "recent", false, nil))
		c.take("newcomer", "old")
	}},
}

// A new kind of state needs a constant in the table or in the archive. It then needs a row and a sample too.
func TestList_IsComplete(t *testing.T) {
	var covered []string
	for _, k := range statekinds.Kinds {
		s, h := samples[k.Name], k.Holder
		covered = append(covered, strings.Fields(s.stored)...)
		switch {
		case s.make == nil:
			t.Errorf("%s have no sample", k.Name)
		case h.Emptied == 0 || h.HandOver == 0 || k.Migration == 0 || h.Pass >= statekinds.Passes:
			t.Errorf("the row of %s does not cover every operation", k.Name)
		case k.Migration == statekinds.Stays && (k.Advice == "" || h.Saved && k.Field == ""):
			t.Errorf("migrate cannot count %s, or say what to do about them", k.Name)
		}
	}
	if len(samples) != len(statekinds.Kinds) {
		t.Errorf("%d samples for %d rows", len(samples), len(statekinds.Kinds))
	}
	stored := slices.Concat(constants(t, "internal/broker/sessions/retained/*.go", "Kind"), constants(t, "internal/api/archive/*.go", "State", "ItemKind"))
	slices.Sort(stored)
	slices.Sort(covered)
	if !slices.Equal(stored, covered) {
		t.Errorf("a node stores %v, but the rows cover %v", stored, covered)
	}
}

// constants returns the names of the constants of some types in the files that match a pattern.
func constants(t *testing.T, pattern string, types ...string) (names []string) {
	files, _ := filepath.Glob("../../../" + pattern)
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			group, _ := d.(*ast.GenDecl)
			if group == nil || group.Tok != token.CONST {
				continue
			}
			var kind *ast.Ident
			for _, s := range group.Specs {
				spec := s.(*ast.ValueSpec)
				if spec.Values != nil {
					kind, _ = spec.Type.(*ast.Ident)
				}
				if kind != nil && slices.Contains(types, kind.Name) {
					names = append(names, spec.Names[0].Name)
				}
			}
		}
	}
	return names
}
