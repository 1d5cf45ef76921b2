package amqp10

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
)

// subscriber adds a user with the manual's permissions, who may read one topic.
func (s setup) subscriber(topic string) string {
	user := newName()
	s.home.Ask("PUT", "/api/users/"+user, `{"tags":"management","password":"`+user+`"}`)
	s.home.Ask("PUT", "/api/permissions/%2F/"+user, `{"configure":"^jms","write":"^jms","read":"^jms|^amq.topic$"}`)
	s.allowTopic(user, topic)
	return user
}

func (s setup) allowTopic(user, topic string) {
	s.home.Ask("PUT", "/api/topic-permissions/%2F/"+user, `{"exchange":"amq.topic","write":"^$","read":"^`+topic+`$"}`)
}

func (c *client) refuses(a frame.Attach, condition string) {
	c.t.Helper()
	c.attach(a)
	c.ends(frame.KindDetach, condition)
}

func subscriptionRights(s setup) {
	private, public := newName(), newName()
	owner, o := s.subscriber(private), frame.Open{Container: private}
	original, changed := named("s", from(lasting(topic(private, "text = 'a'")))), named("s", from(lasting(topic(public, ""))))
	dialAs(s.T, s.home, owner, o).attach(original).detach(false)
	s.dial().attach(to(private, "topic")).put("a")

	c, stranger := dialAs(s.T, s.front, owner, o), dialAs(s.T, s.front, s.subscriber(public), o)
	c.refuses(changed, frame.Unauthorized)
	c.refuses(named("s", from(lasting(topic(private, strings.Repeat("x", 4096))))), frame.InvalidField)
	c.refuses(named("s", from(lasting(topic(private, "", "shared")))), frame.Locked)
	stranger.refuses(changed, frame.Unauthorized)
	stranger.refuses(from(queueNamed("jms.durable."+private+".s")), frame.Unauthorized)
	stranger.beginAttach(frame.Attach{Name: "s", Receiver: true})
	stranger.ends(frame.KindEnd, frame.Unauthorized)
	l := c.attach(original)
	l.drains("a")
	l.detach(false)

	s.allowTopic(owner, public)
	c.refuses(original, frame.Unauthorized)
	l = c.attach(changed)
	s.dial().attach(to(public, "topic")).put("b")
	l.drains("b")
}

func TestSubscription_IsGuardedInEveryProtocol(t *testing.T) {
	t.Parallel()
	const name = "jms.durable.c.s"
	n := amqpd.Start(t, append(flags, "--stomp-listen=127.0.0.1:0")...)
	c, wanted := dialAs(t, n, "", frame.Open{Container: "c"}), named("s", from(lasting(topic("private", "text = 'a'"))))
	c.attach(named("s", from(lasting(topic("private", "text = 'b'"))))).detach(false)
	n.Ask("PUT", "/api/vhost-limits/%2F/max-queues", `{"value":1}`) // a replacement needs no room
	c.attach(wanted)
	n.Kill()
	n.Restart()
	n.Ask("DELETE", "/api/vhost-limits/%2F/max-queues", "")
	dial(t, n).attach(to("private", "topic")).put("a", "b")

	user := setup{t, n, n, ""}.subscriber("public")
	conn, err := amqp.Dial("amqp://" + user + ":" + user + "@" + n.Addr)
	must.OK(t, err)
	defer conn.Close()
	for _, method := range []string{"consume", "get", "purge", "delete", "bind", "delete exchange", "imitate"} {
		ch, err := conn.Channel()
		must.OK(t, err)
		switch method {
		case "consume":
			_, err = ch.Consume(name, "", true, false, false, false, nil)
		case "get":
			_, _, err = ch.Get(name, true)
		case "purge":
			_, err = ch.QueuePurge(name, false)
		case "delete":
			_, err = ch.QueueDelete(name, false, false, false)
		case "bind":
			err = ch.QueueBind("jms.own", "", name, false, nil)
		case "delete exchange":
			err = ch.ExchangeDelete(name, false, false)
		case "imitate":
			_, err = ch.QueueDeclare(name+"2", true, false, false, false, amqp.Table{"x-jms-topic": "private"})
		}
		if !strings.Contains(fmt.Sprint(err), "topic 'private'") {
			t.Errorf("%s: %v", method, err)
		}
	}
	refused := func(answer io.ReadCloser) {
		t.Helper()
		defer answer.Close()
		if text, _ := io.ReadAll(answer); !strings.Contains(string(text), "topic 'private'") {
			t.Errorf("got %q", text)
		}
	}
	response, err := http.Post("http://"+user+":"+user+"@"+n.HTTP+"/api/queues/%2F/"+name+"/get", "application/json",
		strings.NewReader(`{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`))
	must.OK(t, err)
	defer response.Body.Close()
	refused(response.Body)
	var overview struct{ Listeners []map[string]any }
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/overview", ""), &overview))
	i := slices.IndexFunc(overview.Listeners, func(l map[string]any) bool { return l["protocol"] == "stomp" })
	stomp, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", overview.Listeners[i]["port"]))
	must.OK(t, err)
	stomp.SetDeadline(time.Now().Add(must.Timeout))
	fmt.Fprintf(stomp, "CONNECT\nlogin:%s\npasscode:%s\n\n\x00SUBSCRIBE\ndestination:/amq/queue/%s\n\n\x00", user, user, name)
	refused(stomp)
	dialAs(t, n, "", frame.Open{Container: "c"}).attach(wanted).drains("a")
}

func namesWithABar(s setup) {
	old, other := newName(), newName()
	c, queue := dialAs(s.T, s.front, "", frame.Open{Container: old}), "jms.durable."+old+".app"
	s.home.Ask("PUT", "/api/queues/%2F/"+queue, `{"durable":true,"arguments":{"x-jms-shared":false,"x-jms-topic":"`+old+`"}}`)
	c.sender(queue).put("from 0.4.0")
	a, b := c.attach(named("app|a", from(lasting(topic(other, ""))))), c.attach(named("app|b", from(lasting(topic(other, "")))))
	inherited := c.attach(named("app|old", from(lasting(topic(old, "")))))
	c.attach(to(old, "topic")).put("new")
	c.attach(to(other, "topic")).put("both")
	inherited.drains("from 0.4.0", "new")
	a.drains("both")
	b.detach(false)
	c.attach(frame.Attach{Name: "app|b", Receiver: true}).drains("both")
}

func joinWhileLastLeaves(s setup) {
	name, clients := newName(), []*client{s.dial(), dial(s.T, s.home)}
	member, publisher := named(name, from(topic(name, "text = 'a'", "shared", "global"))), s.dial().attach(to(name, "topic"))
	last := clients[1].attach(member)
	for i := range 6 {
		last.write((&frame.Detach{Handle: last.handle, Closed: true}).Append(nil, 0))
		next := clients[i%2].attach(member)
		last.ends(frame.KindDetach, "")
		publisher.put("a")
		next.drains("a")
		last = next
	}
}

func TestSubscriptions_BesideASilentNode(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3, append(flags, "--default-queue-type=quorum")...).Nodes
	member, far := named("s", from(topic("t", "", "shared", "global"))), dial(t, nodes[2])
	far.attach(member)
	alone, near, publisher := far.attach(from(topic("t", ""))), dial(t, nodes[1]).attach(member), dial(t, nodes[0]).attach(to("t", "topic"))
	must.OK(t, syscall.Kill(nodes[2].Pid(), syscall.SIGSTOP))
	publisher.put("a", "b")
	coordinator := publisher.coordinator()
	id := coordinator.declare()
	publisher.send(frame.Encode(frame.KindTransactional, id), text("c"))
	coordinator.accepted(discharge(id, false))
	near.drains("a", "b", "c")
	must.OK(t, syscall.Kill(nodes[2].Pid(), syscall.SIGCONT))
	same(t, alone.get().body+alone.get().body, "ab")
}

// The node of a durable subscription dies with its subscriber, who holds a message.
func TestSubscriptions_DurableOneFailsOver(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"classic", "quorum"} {
		nodes := amqpd.StartCluster(t, 3, append(flags, "--default-queue-type="+kind)...).Nodes
		member := named("s", from(lasting(topic("t", "", "shared", "global"))))
		subscriber, publisher := dial(t, nodes[2]).attach(member), dial(t, nodes[0]).attach(to("t", "topic"))
		publisher.put("a")
		same(t, subscriber.get().failures, 0)
		nodes[2].Kill()
		publisher.put("b")
		subscriber = dial(t, nodes[1]).attach(member)
		again := subscriber.get()
		same(t, again.body+subscriber.get().body, "ab")
		same(t, again.failures, 1)
	}
}
