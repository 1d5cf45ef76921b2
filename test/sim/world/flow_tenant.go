package world

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	tenantVhost = "tenant"
	tenantQuota = 500_000
	tenantBody  = 4000
	// tenantExcess is the bound of docs/run/quotas.md. The tenant's clients have about 20 copies of messages in flight.
	tenantExcess = tenantQuota/4 + 20*tenantBody
)

// tenantFiller is the body of the messages that only press against the quota.
var tenantFiller = strings.Repeat("x", tenantBody)

// tenant is a virtual host that stores as much as it can, in every way.
type tenant struct {
	w        *World
	body     string
	draining bool // the retry loop acknowledges
	wasFull  bool
}

// besideTenant is an ordinary flow in the default virtual host, which must not notice the tenant.
func besideTenant(t *traffic) {
	w := t.w
	x := &tenant{w: w, body: tenantFiller}
	x.declare()
	x.startAMQP()
	x.startOthers()
	x.startOrders(t)
	go x.operate()
	go x.watch()
	consumers(1)(t)
	t.check = func() error {
		if !x.wasFull {
			return errors.New("the tenant has never reached its quota")
		}
		return nil
	}
	w.client("neighbour of the tenant", portAMQP, func(socket net.Conn) error {
		c, err := openAMQP(socket)
		if err != nil {
			return err
		}
		notices := c.NotifyBlocked(make(chan amqp.Blocking, 1))
		go func() {
			for b := range notices {
				if strings.Contains(b.Reason, "quota") {
					w.violate("a quota blocks no other tenant", "%s", b.Reason)
				}
			}
		}()
		ch, err := c.Channel()
		if err != nil {
			return err
		}
		return repeat(func() error { return ch.Publish("", "", false, false, amqp.Publishing{}) })
	})
}

// repeat calls step about twice a second, until it fails.
func repeat(step func() error) (err error) {
	for err == nil {
		time.Sleep(rand.N(time.Second))
		err = step()
	}
	return err
}

func (x *tenant) declare() {
	w := x.w
	w.put("vhosts/tenant", object{"tracing": true, "default_queue_type": "quorum"})
	w.put("permissions/tenant/guest", object{"configure": ".*", "write": ".*", "read": ".*"})
	w.put("vhost-limits/tenant/max-stored-bytes", object{"value": tenantQuota})
	w.put("exchanges/tenant/later", object{"type": "x-delayed-message", "durable": true, "arguments": object{"x-delayed-type": "fanout"}})
	w.put("exchanges/tenant/recent", object{"type": "x-recent-history", "durable": true, "arguments": object{"x-recent-history-length": 2}})
	queue := func(name string, arguments object, exchanges ...string) {
		w.put("queues/tenant/"+name, object{"durable": true, "arguments": arguments})
		for _, e := range exchanges {
			w.must(w.anyNode().request("POST", "bindings/tenant/e/"+e+"/q/"+name, object{"routing_key": "#"}, nil))
		}
	}
	queue("t.heap", object{"x-queue-type": "quorum"}, "amq.fanout", "amq.topic", "amq.rabbitmq.trace", "later", "recent")
	queue("t.loop", object{"x-queue-type": "quorum", "x-dead-letter-exchange": "amq.fanout"}, "amq.fanout")
	queue("t.jobs", object{"x-queue-type": "quorum", "x-prepared-messages": true})
	queue("t.orders", object{"x-queue-type": "quorum", "x-message-ttl": 300, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "t.due"})
	queue("t.due", w.queueArguments("quorum", nil))
	queue("t.stream", object{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 16 << 10, "x-max-length-bytes": 32 << 10}, "later")
	w.put("parameters/shovel/tenant/back", object{"value": object{
		"src-uri": "amqp:///tenant", "src-queue": "t.jobs", "dest-uri": "amqp:///tenant", "dest-exchange": "amq.topic", "src-prefetch-count": 1,
	}})
}

func (x *tenant) startAMQP() {
	client := func(name string, work func(*amqp.Channel) error) {
		x.w.client("tenant's "+name, portAMQP, inVhost(tenantVhost, work))
	}
	publisher := func(exchange, key string, headers func(n int) amqp.Table) {
		n := 0
		client("publisher to "+exchange+key, func(ch *amqp.Channel) error {
			if err := ch.Confirm(false); err != nil {
				return err
			}
			return repeat(func() error {
				confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Body: []byte(x.body), Headers: headers(n)})
				if err == nil && confirm.Wait() {
					n++
				}
				return err
			})
		})
	}
	publisher("amq.fanout", "", func(int) amqp.Table { return nil })
	publisher("recent", "", func(int) amqp.Table { return amqp.Table{"large": x.body[:1000]} })
	publisher("later", "", func(int) amqp.Table { return delayHeader(nil) })
	publisher("", "t.jobs", func(n int) amqp.Table { return amqp.Table{[]string{"x-prepare", "x-commit"}[n%2]: strconv.Itoa(n / 2)} })
	client("transactions", func(ch *amqp.Channel) error {
		return repeat(func() error {
			err := ch.Tx()
			for range rand.N(6) {
				err = errors.Join(err, ch.Publish("", "t.heap", false, false, amqp.Publishing{Body: []byte(x.body)}))
			}
			return errors.Join(err, ch.TxCommit())
		})
	})
	client("retry loop", func(ch *amqp.Channel) error {
		return receive(ch, "t.loop", nil, func(d amqp.Delivery) error {
			if x.draining {
				return d.Ack(false)
			}
			time.Sleep(100 * time.Millisecond)
			return d.Reject(false)
		})
	})
}

func (x *tenant) startOthers() {
	const user = tenantVhost + ":guest"
	x.w.client("tenant's sensor", portMQTT, func(socket net.Conn) error {
		c := mqttLogin{user: user, id: "sensor", flags: mqttClean}.connect(socket)
		return repeat(func() error { return c.retain(strconv.Itoa(rand.N(5)), []byte(x.body)) })
	})
	x.w.client("tenant's wills", portMQTT, func(socket net.Conn) error {
		time.Sleep(time.Second)
		return mqttLogin{user: user, id: "device", flags: mqttClean | mqttWill, will: noProperties + prefixed("will") + prefixed(x.body)}.connect(socket).err
	})
	x.w.client("tenant's STOMP transactions", portSTOMP, func(socket net.Conn) error {
		c := connectSTOMP(socket, tenantVhost)
		return repeat(func() error {
			return c.transact(true, func(header string) {
				for range 2 {
					c.send("SEND\ndestination:/amq/queue/t.heap\n%s\n%s", header, x.body)
				}
			})
		})
	})
}

// startOrders sends messages of the flow through two queues of the tenant. A quota may delay them, but costs none.
func (x *tenant) startOrders(t *traffic) {
	w := x.w
	w.settle()
	w.client("tenant's orders", portAMQP, inVhost(tenantVhost, func(ch *amqp.Channel) error {
		err := ch.Confirm(false)
		for ; err == nil && !w.ending; time.Sleep(rand.N(2 * time.Second)) {
			m := t.newMessage(tenantVhost + w.now().String())
			m.waiting = false // for as long as the quota blocks
			var confirm *amqp.DeferredConfirmation
			confirm, err = ch.PublishWithDeferredConfirm("", "t.orders", false, false, t.publishing(m))
			if err == nil && confirm.Wait() {
				t.confirm(m)
			}
		}
		return err
	}))
	w.client("tenant's consumer", portAMQP, inVhost(tenantVhost, func(ch *amqp.Channel) error {
		return receive(ch, "t.due", nil, func(d amqp.Delivery) error {
			t.accept(t.deliver(d.Body, d.Redelivered))
			return d.Ack(false)
		})
	}))
}

// operate copies the largest queue, and later makes room, so that the virtual host fills again and again.
func (x *tenant) operate() {
	for {
		time.Sleep(5 * time.Second)
		x.w.anyNode().order("POST", "queues/tenant/t.heap/transfers", object{"action": "copy", "destination": object{"queue": "t.loop"}})
		time.Sleep(30 * time.Second)
		x.draining = true
		x.w.anyNode().order("DELETE", "queues/tenant/t.heap/contents", nil)
		time.Sleep(2 * time.Second)
		x.draining = false
	}
}

// watch checks the bound. Unavailable queues do not count, so after an outage it applies from what is stored then.
func (x *tenant) watch() {
	const settling, lasting = 3 * time.Second, 5 * time.Second // a fault takes a while to show, and a moving queue counts twice
	w, base, leaders := x.w, 0, ""
	var disturbed, within time.Duration
	for range time.Tick(time.Second) {
		var use struct {
			Vhosts []struct {
				Stored int `json:"stored_bytes"`
			}
		}
		asked := w.now()
		if x.leaders() == "" || w.anyNode().request("GET", "disk-use/tenant", nil, &use) != nil || len(use.Vhosts) == 0 {
			disturbed = w.now()
			continue
		}
		if now := x.leaders(); now != leaders || w.now()-asked >= time.Second {
			leaders, disturbed = now, w.now()
		}
		stored := use.Vhosts[0].Stored
		if w.now()-disturbed < settling || stored < base {
			base = stored
		}
		if stored <= max(base, tenantQuota)+tenantExcess {
			within = w.now()
		} else if w.now()-within > lasting {
			w.violate("a tenant stays within its bound", "%d bytes are stored, up from %d", stored, base)
		}
		if stored >= tenantQuota {
			x.wasFull = true
			w.report.Events[fmt.Sprintf("seconds with the tenant at %d0 %% of its quota", 10*stored/tenantQuota)]++
		}
	}
}

// leaders lists the leaders of the tenant's queues, or returns "" if a node cannot count them all.
func (x *tenant) leaders() string {
	if allReady(x.w) != nil {
		return ""
	}
	if x.w.plan.alone() {
		return x.w.nodes[0].started.String()
	}
	for _, n := range x.w.nodes {
		for _, other := range x.w.nodes {
			if n != other && !n.host.Reaches(other.host) {
				return ""
			}
		}
	}
	v, leaders := x.w.definitions(), map[string]any{}
	for q := range v.AllQueues(tenantVhost) {
		p, placed := v.Placement(q.ID)
		if !placed || p.Leader == 0 {
			return ""
		}
		leaders[q.Name] = p.Leader
	}
	return fmt.Sprint(leaders)
}
