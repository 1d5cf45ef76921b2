package logins

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// service is a web service that accepts the password s3cret, and denies every name with "secret" in it.
// For a user called slow/PATH, a request to that path hangs.
type service struct {
	conf    string
	stuck   chan struct{} // receives when a request hangs
	release chan struct{} // when it is closed, those requests fail

	mu    sync.Mutex
	asked []string
}

func newService(t *testing.T) *service {
	s := &service{stuck: make(chan struct{}, 1000), release: make(chan struct{})}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		s.mu.Lock()
		s.asked = append(s.asked, r.URL.Path+"?"+r.Form.Encode())
		s.mu.Unlock()
		switch user, login := r.Form.Get("username"), r.URL.Path == "/user"; {
		case user == "slow"+r.URL.Path:
			s.stuck <- struct{}{}
			select {
			case <-r.Context().Done():
			case <-s.release:
			}
		case user == "broken":
			http.Error(w, "allow "+r.URL.String(), http.StatusInternalServerError)
		case login && r.Form.Get("password") == "s3cret":
			fmt.Fprint(w, "Allow management")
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

// taken returns the requests since the last call.
func (s *service) taken() (asked []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	asked, s.asked = s.asked, nil
	return asked
}

// wasAsked checks the requests since the last call.
func (s *service) wasAsked(t *testing.T, want ...string) {
	t.Helper()
	if asked := s.taken(); !slices.Equal(asked, want) {
		t.Errorf("asked:\n%s\nwant:\n%s", strings.Join(asked, "\n"), strings.Join(want, "\n"))
	}
}

func TestHTTP_QuestionsAndFailures(t *testing.T) {
	s := newService(t)
	flags := configured(t, "auth_backends.1 = internal\nauth_backends.2 = http\n"+s.conf, "")
	n := amqpd.Start(t, flags...)
	ch := channel(t, connect(t, n, "ann", "s3cret"))
	for range 1000 {
		must.OK(t, ch.Publish("amq.topic", "a.b", false, false, amqp.Publishing{UserId: "ann"}))
	}
	wantCode(t, declare(ch, "secret"), amqp.AccessRefused)
	s.wasAsked(t, "/user?password=s3cret&username=ann", "/vhost?ip=127.0.0.1&tags=management&username=ann&vhost=%2F",
		"/resource?name=amq.topic&permission=write&resource=exchange&tags=management&username=ann&vhost=%2F",
		"/topic?name=amq.topic&permission=write&resource=topic&routing_key=a.b&tags=management&username=ann&variable_map.username=ann&variable_map.vhost=%2F&vhost=%2F",
		"/resource?name=secret&permission=configure&resource=queue&tags=management&username=ann&vhost=%2F")

	for _, user := range []string{"broken", "broken", "ann"} {
		refused(t, n, user, "s3cret!")
	}
	n.AwaitLog("a login backend does not answer")
	if page := node.Ask(t, n.Metrics, "GET", "/metrics", ""); !strings.Contains(string(page), `amqpd_auth_backend_failed_total{backend="http"} 2`) {
		t.Error("the metrics do not count two failures")
	}
	keepsSecret(t, n, flags, "s3cret")
}

func TestHTTP_CacheServesNewConnections(t *testing.T) {
	s := newService(t)
	n := amqpd.Start(t, configured(t, s.conf, `[{rabbit, [{auth_backends, [rabbit_auth_backend_cache]}]},
		{rabbitmq_auth_backend_http, [{http_method, post}]},
		{rabbitmq_auth_backend_cache, [{cached_backend, rabbit_auth_backend_http}, {cache_ttl, 600000}]}].`)...)
	for range 5 {
		must.OK(t, declare(channel(t, connect(t, n, "ann", "s3cret")), "q"))
	}
	refused(t, n, "ann", "other")
	refused(t, n, "guest", "guest")
	s.wasAsked(t, "/user?password=s3cret&username=ann", "/vhost?ip=127.0.0.1&tags=management&username=ann&vhost=%2F",
		"/resource?name=q&permission=configure&resource=queue&tags=management&username=ann&vhost=%2F",
		"/user?password=other&username=ann", "/user?password=guest&username=guest")
	if out, ok := rabbitmqctl(t, n, "clear_auth_backend_cache"); !ok {
		t.Fatal(out)
	}
	connect(t, n, "ann", "s3cret")
	s.wasAsked(t, "/user?password=s3cret&username=ann", "/vhost?ip=127.0.0.1&tags=management&username=ann&vhost=%2F")
}

func TestHTTP_OnlyForClients(t *testing.T) {
	s := newService(t)
	n := amqpd.Start(t, configured(t, "auth_backends.1 = http\nhttp_dispatch.auth_backends.1 = internal\n"+s.conf, "")...)
	n.Ask("GET", "/api/whoami", "")
	refused(t, n, "ann", "s3cret")
	s.wasAsked(t)
	if out, ok := rabbitmqctl(t, n, "authenticate_user", "ann", "s3cret"); !ok {
		t.Error(out)
	}
}

func TestHTTP_NodeStopsWhileLoginsWait(t *testing.T) {
	t.Parallel()
	s := newService(t)
	n := amqpd.Start(t, configured(t, "auth_backends.1 = http\nauth_http.request_timeout = 600000\n"+s.conf, "")...)
	var clients sync.WaitGroup
	clients.Go(func() { _, _ = amqp.DialConfig("amqp://"+n.Addr, patiently(login{"slow/user", "s3cret"})) })
	clients.Go(func() {
		r, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+n.HTTP+"/api/whoami", nil)
		r.SetBasicAuth("slow/user", "s3cret")
		refusedRequest(r)
	})
	receive(t, s.stuck)
	receive(t, s.stuck)
	n.Stop()
	clients.Wait()
}

func TestSettings_HideMistypedSecrets(t *testing.T) {
	for _, options := range []string{`{"user_path":"http://u:s3cret@h.invalid:x/"}`, `{"user_path":"http://h.invalid?key=s3cret","pasword":"s3cret"}`} {
		if out, code := amqpd.Run(t, "config", "--auth-backends", "http", "--auth-http", options); code == 0 || strings.Contains(out, "s3cret") {
			t.Errorf("%s: exit code %d, %s", options, code, out)
		}
	}
}
