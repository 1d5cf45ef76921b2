package shovel

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func measuring(t *testing.T) {
	if os.Getenv("LINK_RATES") == "" {
		t.Skip("a measurement; see make link-rates")
	}
}

// moveBacklog moves persistent messages from src into a classic queue of s, and returns the CPU time of s per message.
func (s site) moveBacklog(src site, protocol string, size int) time.Duration {
	n := int(node.Setting(s.t, "LINK_MESSAGES", 100_000))
	uri := "amqp://"
	if src != s {
		uri += src.Addr
	}
	src.queue("s.in", nil)
	s.queue("s.out", nil)
	src.publish("", "s.in", slices.Repeat([]amqp.Publishing{{DeliveryMode: amqp.Persistent, Body: make([]byte, size)}}, n)...)
	out := s.Channel()
	began, before := time.Now(), s.CPU()
	s.shovel("s", object{"src-uri": uri, "src-protocol": protocol, "dest-protocol": protocol})
	for have := 0; have < n; time.Sleep(100 * time.Millisecond) { // asking more often would add to the CPU time
		q, err := out.QueueDeclarePassive("s.out", true, false, false, false, nil)
		must.OK(s.t, err)
		if have = q.Messages; time.Since(began) > 10*node.Patience {
			s.t.Fatalf("only %d messages have arrived", have)
		}
	}
	each := (s.CPU() - before) / time.Duration(n)
	s.Ask("DELETE", "/api/parameters/shovel/%2F/s", "")
	s.Ask("DELETE", "/api/queues/%2F/s.out", "")
	src.Ask("DELETE", "/api/queues/%2F/s.in", "")
	return each
}

// A shovel takes at most a tenth of RabbitMQ's CPU time per message.
func TestRates_Backlog(t *testing.T) {
	measuring(t)
	rabbit, farRabbit, near, far := startRabbitMQ(t, ""), startRabbitMQ(t, ""), startSite(t), startSite(t)
	compare := func(what string, ours, theirs time.Duration) {
		t.Logf("%s: amqpd %v, RabbitMQ %v: %.1f %%", what, ours, theirs, 100*float64(ours)/float64(theirs))
		if 10*ours > theirs {
			t.Errorf("%s: more than a tenth", what)
		}
	}
	for _, size := range []int{16, 1024} {
		theirs := rabbit.moveBacklog(farRabbit, "amqp091", size)
		compare(fmt.Sprint(size, " bytes from a RabbitMQ"), near.moveBacklog(farRabbit, "amqp091", size), theirs)
		compare(fmt.Sprint(size, " bytes from a broker of the same kind"), near.moveBacklog(far, "amqp091", size), theirs)
	}
	for _, protocol := range []string{"amqp091", "local"} {
		compare("16 bytes inside a node, protocol "+protocol, near.moveBacklog(near, protocol, 16), rabbit.moveBacklog(rabbit, protocol, 16))
	}
}

// importShovels sets the shovels 0 to n-1 at once, and waits until all run.
func (s site) importShovels(n int, keys object) {
	parameters := make([]string, n)
	for i := range parameters {
		parameters[i] = fmt.Sprintf(`{"component":"shovel","vhost":"/","name":"%d",%s`, i, valueOf(fmt.Sprint(i), keys)[1:])
	}
	s.Ask("POST", "/api/definitions", `{"parameters":[`+strings.Join(parameters, ",")+`]}`)
	s.awaitAllRunning(n)
}

func (s site) awaitAllRunning(n int) {
	must.Await(s.t, func() (bool, any) { // until all shovels run
		time.Sleep(time.Duration(n) * 100 * time.Microsecond) // the list is long
		_, text := s.Request("GET", "/api/shovels?columns=state", "")
		running := strings.Count(string(text), "running")
		return running == n, running
	})
}

// 1,000 idle shovels add under 5 % of a core. LINK_IDLE sets another number.
func TestRates_Idle(t *testing.T) {
	measuring(t)
	n := int(node.Setting(t, "LINK_IDLE", 1000))
	for name, start := range map[string]func(*testing.T) []site{"node": func(t *testing.T) []site { return []site{startSite(t)} }, "cluster": startSites} {
		t.Run(name, func(t *testing.T) {
			sites, far := start(t), startSite(t)
			percent := func(span time.Duration) float64 { // of a core, on all nodes together
				var sum time.Duration
				for _, s := range sites {
					sum -= s.CPU()
				}
				time.Sleep(span)
				for _, s := range sites {
					sum += s.CPU()
				}
				return 100 * float64(sum) / float64(span)
			}
			without, began := percent(10*time.Second), time.Now()
			sites[0].importShovels(n, object{"src-uri": "amqp://" + far.Addr, "reconnect-delay": 1})
			took := time.Since(began)
			with := percent(20 * time.Second)
			t.Logf("%d shovels run after %v; idle: %.1f %% of a core, %.1f %% without them; %d MB on the first node", n, took, with, without, sites[0].RSS()/node.MB)
			if with-without >= 5*float64(n)/1000 {
				t.Error("that is too much")
			}
			began = time.Now()
			far.Kill()
			far.SetFlags("--amqp-listen", far.Addr)
			far.Restart()
			far.awaitConnections(n)
			sites[0].awaitAllRunning(n)
			t.Logf("all run %v after a crash of their source", time.Since(began))
		})
	}
}
