package federation

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var binary *node.Binary

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "6") // the tests mostly wait; the command line is parsed later, and wins
	os.Exit(node.Main(m, &binary))
}

// site is a broker with a cluster name.
type site struct {
	*node.Node
	t        *testing.T
	isRabbit bool
}

func start(t *testing.T, name string) site {
	t.Helper()
	return site{Node: binary.Start(t, "--cluster-name", name), t: t}
}

func (s site) rename(name string) { s.Ask("PUT", "/api/cluster-name", `{"name":"`+name+`"}`) }

// alarm raises or clears the disk alarm.
func (s site) alarm(on bool) {
	s.t.Helper()
	s.Ask("PUT", "/api/settings/disk-free-limit", map[bool]string{true: `{"value":"1000000GB"}`, false: `{"value":"0"}`}[on])
	must.Await(s.t, func() (bool, any) {
		text := string(s.Ask("GET", "/api/nodes?columns=disk_free_alarm", ""))
		return strings.Contains(text, fmt.Sprint(on)), text
	})
}

// activity is what /api/links adds to the status of a link.
type activity struct {
	Blocked, Error string
	Counters       struct{ Forwarded, Pending int }
}

// await waits until the site has one link, and wanted accepts it.
func (s site) await(wanted func(activity) bool) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) {
		list := get[[]activity](s, "/api/links")
		return len(list) == 1 && wanted(list[0]), list
	})
}

func blocked(a activity) bool { return a.Blocked != "" }

func (s site) uri() string { return "amqp://guest:guest@" + s.Addr }

// upstream sets an upstream in "/". more holds further keys, each after a comma.
func (s site) upstream(name, uri, more string) {
	s.t.Helper()
	delay := map[bool]string{false: "0.1", true: "1"}[s.isRabbit]
	s.Ask("PUT", "/api/parameters/federation-upstream/%2F/"+name, fmt.Sprintf(`{"value":{"uri":%q,"reconnect-delay":%s%s}}`, uri, delay, more))
}

// federate federates the matching exchanges and queues of "/" from all upstreams.
func (s site) federate(pattern string) {
	s.t.Helper()
	s.Ask("PUT", "/api/policies/%2F/fed", fmt.Sprintf(`{"pattern":%q,"definition":{"federation-upstream-set":"all"}}`, pattern))
}

// subscribe declares a durable queue that is bound to the topic exchange x, and returns a channel.
func (s site) subscribe(queue, key string, arguments amqp.Table) *amqp.Channel {
	s.t.Helper()
	ch := s.Channel()
	must.OK(s.t, ch.ExchangeDeclare("x", "topic", true, false, false, false, nil))
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	must.OK(s.t, err)
	must.OK(s.t, ch.QueueBind(queue, key, "x", false, nil))
	return ch
}

func get[T any](s site, path string) (v T) {
	s.t.Helper()
	must.OK(s.t, json.Unmarshal(s.Ask("GET", path, ""), &v))
	return v
}

type status struct{ ID, Node, Status, Error, URI, Vhost, Type string }

func (s site) links() []status { return get[[]status](s, "/api/federation-links") }

// running waits until there are n links and all of them run.
func (s site) running(n int) (list []status) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) {
		list = s.links()
		return len(list) == n && !slices.ContainsFunc(list, func(l status) bool { return l.Status != "running" }), list
	})
	return list
}

type binding struct {
	Destination string
	Key         string `json:"routing_key"`
	Arguments   map[string]any
}

// bound waits until the bindings from x have these keys, which must be sorted.
func (s site) bound(keys ...string) (list []binding) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) {
		list = get[[]binding](s, "/api/exchanges/%2F/x/bindings/source")
		var have []string
		for _, b := range list {
			have = append(have, b.Key)
		}
		slices.Sort(have)
		return slices.Equal(have, keys), list
	})
	return list
}

func (s site) has(kind, name string) bool {
	code, _ := s.Request("GET", "/api/"+kind+"/%2F/"+url.PathEscape(name), "")
	return code == 200
}

// as sends a request with another login, and returns the status.
func (s site) as(user, password, method, path, body string) int {
	s.t.Helper()
	request, err := http.NewRequest(method, "http://"+s.HTTP+path, strings.NewReader(body))
	must.OK(s.t, err)
	request.SetBasicAuth(user, password)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	must.OK(s.t, err)
	response.Body.Close()
	return response.StatusCode
}

func publish(t *testing.T, ch *amqp.Channel, exchange, key, body string) {
	t.Helper()
	must.OK(t, ch.Publish(exchange, key, false, false, amqp.Publishing{Body: []byte(body)}))
}

// next waits for a message of a queue.
func next(t *testing.T, ch *amqp.Channel, queue string) (d amqp.Delivery) {
	t.Helper()
	must.Await(t, func() (ok bool, state any) {
		d, ok, state = ch.Get(queue, true)
		return ok, state
	})
	return d
}

// inspect returns a queue's counts of ready messages and consumers.
func inspect(t *testing.T, ch *amqp.Channel, queue string) amqp.Queue {
	t.Helper()
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	must.OK(t, err)
	return q
}
