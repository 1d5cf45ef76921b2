package logins

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

// service is a web service that accepts the password s3cret, and denies every name with "secret" in it.
type service struct {
	conf  string
	stuck chan struct{} // receives when the user "slow" has made a request hang

	mu    sync.Mutex
	asked []string
}

func newService(t *testing.T) *service {
	s := &service{stuck: make(chan struct{}, 16)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		s.mu.Lock()
		s.asked = append(s.asked, r.URL.Path+"?"+r.Form.Encode())
		s.mu.Unlock()
		switch user, login := r.Form.Get("username"), r.URL.Path == "/user"; {
		case user == "slow" && !login:
			s.stuck <- struct{}{}
			<-r.Context().Done()
		case user == "broken":
			http.Error(w, "allow "+r.URL.String(), http.StatusInternalServerError)
		case login && r.Form.Get("password") == "s3cret":
			fmt.Fprint(w, "Allow management\n")
		case login, strings.Contains(r.Form.Get("name")+r.Form.Get("routing_key")+r.Form.Get("vhost"), "secret"):
			fmt.Fprint(w, "deny")
		default:
			fmt.Fprint(w, "allow")
		}
	}))
	t.Cleanup(server.Close)
	for _, what := range []string{"user", "vhost", "resource", "topic"} {
		s.conf += fmt.Sprintf("auth_http.%s_path = %s/%[1]s\n", what, server.URL)
	}
	return s
}

// wasAsked checks the requests since the last call.
func (s *service) wasAsked(t *testing.T, want ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.asked, want) {
		t.Errorf("asked:\n%s\nwant:\n%s", strings.Join(s.asked, "\n"), strings.Join(want, "\n"))
	}
	s.asked = nil
}

func TestHTTP_QuestionsAndFailures(t *testing.T) {
	s := newService(t)
	flags := configured(t, "auth_backends.1 = internal\nauth_backends.2 = http\nauth_http.request_timeout = 600000\n"+s.conf, "")
	n := amqpd.Start(t, append(flags, "--mqtt-listen", "127.0.0.1:0")...)
	ch := channel(t, connect(t, n, "ann", "s3cret"))
	for range 1000 {
		must(t, ch.Publish("amq.topic", "a.b", false, false, amqp.Publishing{UserId: "ann"}))
	}
	wantCode(t, declare(ch, "secret"), amqp.AccessRefused)
	s.wasAsked(t, "/user?password=s3cret&username=ann", "/vhost?ip=127.0.0.1&tags=management&username=ann&vhost=%2F",
		"/resource?name=amq.topic&permission=write&resource=exchange&tags=management&username=ann&vhost=%2F",
		"/topic?name=amq.topic&permission=write&resource=topic&routing_key=a.b&tags=management&username=ann&variable_map.username=ann&variable_map.vhost=%2F&vhost=%2F",
		"/resource?name=secret&permission=configure&resource=queue&tags=management&username=ann&vhost=%2F")

	device(t, n, "s3cret")
	s.wasAsked(t, "/user?client_id=d1&password=s3cret&username=ann&vhost=%2F", "/vhost?client_id=d1&ip=127.0.0.1&tags=management&username=ann&vhost=%2F")

	for _, user := range []string{"broken", "broken", "ann"} {
		refused(t, n, user, "s3cret!")
	}
	n.AwaitLog("a login backend does not answer")
	if page := node.Ask(t, n.Metrics, "GET", "/metrics", ""); !strings.Contains(string(page), `amqpd_auth_backend_failed_total{backend="http"} 2`) {
		t.Error("the metrics do not count two failures")
	}

	go func() { _, _ = amqp.Dial("amqp://slow:s3cret@" + n.Addr) }()
	receive(t, s.stuck)
	must(t, declare(n.Channel(), "of guest"))
	must(t, declare(channel(t, connect(t, n, "bob", "s3cret")), "of bob"))
	keepsSecret(t, n, flags, "s3cret")
}

func TestHTTP_CacheServesNewConnections(t *testing.T) {
	s := newService(t)
	n := amqpd.Start(t, configured(t, s.conf, `[{rabbit, [{auth_backends, [rabbit_auth_backend_cache]}]},
		{rabbitmq_auth_backend_http, [{http_method, post}]},
		{rabbitmq_auth_backend_cache, [{cached_backend, rabbit_auth_backend_http}, {cache_ttl, 600000}]}].`)...)
	for range 5 {
		must(t, declare(channel(t, connect(t, n, "ann", "s3cret")), "q"))
	}
	refused(t, n, "ann", "other")
	refused(t, n, "guest", "guest")
	s.wasAsked(t, "/user?password=s3cret&username=ann", "/vhost?ip=127.0.0.1&tags=management&username=ann&vhost=%2F",
		"/resource?name=q&permission=configure&resource=queue&tags=management&username=ann&vhost=%2F",
		"/user?password=other&username=ann", "/user?password=guest&username=guest")
}

func TestHTTP_UsersWorkThroughEveryNode(t *testing.T) {
	nodes := amqpd.StartCluster(t, 2, configured(t, "auth_backends.1 = internal\nauth_backends.2 = http\n"+newService(t).conf, "")...).Nodes
	home, other := nodes[0], nodes[1]
	must(t, declare(home.Channel(), "q"))
	must(t, declare(home.Channel(), "secret"))
	home.Ask("PUT", "/api/vhosts/secret", "")

	c := connect(t, other, "ann", "s3cret")
	ch := channel(t, c)
	must(t, ch.Publish("", "q", false, false, amqp.Publishing{UserId: "ann"}))
	deliveries, err := ch.Consume("q", "", true, false, false, false, nil)
	must(t, err)
	if d := receive(t, deliveries); d.UserId != "ann" {
		t.Errorf("got %+v", d)
	}
	_, _, err = ch.Get("secret", true)
	wantCode(t, err, amqp.AccessRefused)

	_, text, cookies := call(t, home, "POST", "/login", "username=ann&password=s3cret", func(r *http.Request) {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	})
	if len(cookies) != 1 {
		t.Fatalf("no session: %s", text)
	}
	session := func(r *http.Request) { r.AddCookie(cookies[0]) }
	const get = `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`
	for queue, allowed := range map[string]bool{"q": true, "secret": false} {
		if status, text, _ := call(t, other, "POST", "/queues/%2F/"+queue+"/get", get, session); (status == http.StatusOK) != allowed {
			t.Errorf("get from %s: %d %s", queue, status, text)
		}
	}
	if _, text, _ := call(t, other, "GET", "/vhosts?columns=name", "", session); strings.TrimSpace(text) != `[{"name":"/"}]` {
		t.Errorf("virtual hosts: %s", text)
	}

	r, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+other.HTTP+"/api/events?topic=/vhosts%3Fcolumns%3Dname", nil)
	must(t, err)
	session(r)
	events, err := (&http.Client{Timeout: node.Patience}).Do(r)
	must(t, err)
	defer events.Body.Close()
	var seen string
	for lines := bufio.NewScanner(events.Body); !strings.Contains(seen, `"state":`) && lines.Scan(); {
		seen += lines.Text()
	}
	if !strings.Contains(seen, `"state":[{"name":"/"}]`) {
		t.Errorf("live virtual hosts: %s", seen)
	}
}
