package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.uber.org/goleak"

	"amqpd/server"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startGuest(t *testing.T, o server.Options) *server.Server {
	t.Helper()
	o.Log = t.Output()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel() // the node must outlive it
	s, err := server.Start(ctx, o)
	noError(t, err)
	t.Cleanup(func() { s.Stop() })
	return s
}

// member returns the settings of a node that joins the one at an address, or forms a cluster for "".
func member(join string) map[string]string {
	return map[string]string{"cluster-listen": "127.0.0.1:0", "cluster-secret": "a secret of the test", "cluster-join": join}
}

// channelTo connects and declares a durable queue that is named after its type.
func channelTo(t *testing.T, s *server.Server, kind string) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + s.Addr("amqp"))
	noError(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	noError(t, err)
	_, err = ch.QueueDeclare(kind, true, false, false, false, amqp.Table{"x-queue-type": kind})
	noError(t, err)
	return ch
}

// confirmed publishes a persistent message and reports whether it is confirmed.
func confirmed(ch *amqp.Channel, queue, body string) bool {
	if ch.Confirm(false) != nil {
		return false
	}
	c, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
	return err == nil && c.Wait()
}

func wantMessage(t *testing.T, ch *amqp.Channel, queue, body string) {
	t.Helper()
	if d, _, err := ch.Get(queue, true); err != nil || string(d.Body) != body {
		t.Fatalf("got %q, %v; want %q", d.Body, err, body)
	}
}

// leavesNothing checks that no goroutine, open file or temporary file outlives the test.
func leavesNothing(t *testing.T) {
	dir, err := os.MkdirTemp("", "host") // short enough for the path of a socket
	noError(t, err)
	t.Setenv("TMPDIR", dir)
	files := func() (names []string) {
		open, _ := filepath.Glob("/proc/self/fd/*")
		for _, path := range open {
			if name, _ := os.Readlink(path); !strings.HasPrefix(name, "pipe:") { // all nodes of a process share one pipe
				names = append(names, name)
			}
		}
		return names
	}
	l, err := net.Listen("tcp", "127.0.0.1:0") // makes the runtime open its poller, which stays
	noError(t, err)
	l.Close()
	before, running := files(), goleak.IgnoreCurrent()
	t.Cleanup(func() {
		for end := time.Now().Add(20 * time.Second); goleak.Find(running) != nil && time.Now().Before(end); {
		}
		goleak.VerifyNone(t, running)
		if after := files(); len(after) > len(before) {
			t.Errorf("open files: %q, and before: %q", after, before)
		}
		noError(t, os.Remove(dir))
	})
}

func TestNodesSideBySide(t *testing.T) {
	leavesNothing(t)
	for i := range 4 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			s := startGuest(t, server.Options{Settings: map[string]string{"mqtt-protocol": "true", "web-stomp-protocol": "true", "stream-protocol": "true"}})
			ch := channelTo(t, s, "classic")
			if !confirmed(ch, "classic", t.Name()) {
				t.Fatal("no confirm")
			}
			wantMessage(t, ch, "classic", t.Name())
			for _, url := range []string{s.Addr("http") + "/api/overview", s.Addr("metrics") + "/metrics"} {
				r, err := http.Get("http://guest:guest@" + url) // its connection stays open
				noError(t, err)
				io.Copy(io.Discard, r.Body)
				r.Body.Close()
				if r.StatusCode != http.StatusOK {
					t.Errorf("%s: %s", url, r.Status)
				}
			}
			for _, name := range []string{"amqp", "mqtt", "web-stomp", "stream"} {
				if !strings.HasPrefix(s.Addr(name), "127.0.0.1:") {
					t.Fatalf("%s is at %q", name, s.Addr(name))
				}
			}
			silent, err := net.Dial("tcp", s.Addr("mqtt"))
			noError(t, err)
			defer silent.Close()
			if off := s.Addr("stomp") + s.Addr("cluster") + s.Addr("other"); off != "" {
				t.Errorf("a listener that is off is at %s", off)
			}
			go s.Stop()
			noError(t, errors.Join(s.Stop(), s.Stop(), s.Wait()))
			if s.Addr("amqp") != "" {
				t.Error("a stopped node has an address")
			}
		})
	}
}

func TestHostIsLeftAlone(t *testing.T) {
	leavesNothing(t)
	t.Setenv("AMQPD_HEARTBEAT", "often")
	t.Setenv("AMQPD_CONFIG", "/nowhere.yaml")
	t.Setenv("RABBITMQ_DEFAULT_PASS", "other")
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	t.Setenv("NOTIFY_SOCKET", filepath.Join(dir, "none"))
	for name, text := range map[string]string{
		".erlang.cookie": "cookie", "rabbitmq.conf": "distribution.listener.port_range.min = 0", "rabbitmq-env.conf": "DEFAULT_USER=guest$AMQPD_HEARTBEAT",
	} {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	limit, file := debug.SetMemoryLimit(-1), filepath.Join(dir, "log")
	s := startGuest(t, server.Options{Settings: map[string]string{"config": dir, "memory-limit": "1GB", "log-file": file}})
	channelTo(t, s, "classic")
	noError(t, s.Stop())
	if log, err := os.ReadFile(file); err != nil || bytes.Contains(log, []byte("systemd")) || s.Addr("cluster") != "" {
		t.Errorf("the node has used systemd's socket or the cookie: %v\n%s", err, log)
	}
	if debug.SetMemoryLimit(-1) != limit {
		t.Error("the runtime's memory limit has changed")
	}
	r, _ := http.NewRequest("GET", "/debug/pprof/", nil)
	if _, route := http.DefaultServeMux.Handler(r); route != "" {
		t.Errorf("the host serves %s", route)
	}
}

func TestLoginService(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "allow") }))
	t.Cleanup(service.Close)
	leavesNothing(t)
	channelTo(t, startGuest(t, server.Options{Settings: map[string]string{
		"auth-backends": "http", "auth-http": fmt.Sprintf(`{"user_path":%q,"vhost_path":%[1]q,"resource_path":%[1]q}`, service.URL),
	}}), "classic")
}

func TestRestart(t *testing.T) {
	leavesNothing(t)
	o := server.Options{Settings: map[string]string{"data-dir": t.TempDir()}}
	s := startGuest(t, o)
	if _, err := server.Start(t.Context(), o); !strings.Contains(fmt.Sprint(err), "in use") {
		t.Fatalf("a second node on the directory: %v", err)
	}
	if !confirmed(channelTo(t, s, "classic"), "classic", "kept") {
		t.Fatal("no confirm")
	}
	noError(t, s.Stop())
	wantMessage(t, channelTo(t, startGuest(t, o), "classic"), "classic", "kept")
}

func TestRefusedStart(t *testing.T) {
	leavesNothing(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	defer taken.Close()
	for _, c := range [][3]string{
		{"data_dir", "d", "did you mean data-dir?"},
		{"heartbeat", "often", "is not a whole number"},
		{"tls-verify-peer", "true", "set tls-ca"},
		{"audit-log", "/nowhere/log", "cannot append"},
		{"definitions", "/nowhere.json", "no such file"},
		{"pprof-listen", "127.0.0.1:0", "serves no profiles"},
		{"metrics-listen", taken.Addr().String(), "in use"},
		{"cluster-listen", taken.Addr().String(), "in use"},
	} {
		_, err := server.Start(t.Context(), server.Options{Settings: map[string]string{c[0]: c[1], "cluster-secret": "s"}})
		if !strings.Contains(fmt.Sprint(err), c[2]) {
			t.Errorf("%s: got %v, want %s", c[0], err, c[2])
		}
	}
}

func TestCluster(t *testing.T) {
	leavesNothing(t)
	settings := member("")
	settings["data-dir"] = t.TempDir()
	first := startGuest(t, server.Options{Settings: settings})
	second := startGuest(t, server.Options{Settings: member(first.Addr("cluster"))})
	third := startGuest(t, server.Options{Settings: member(first.Addr("cluster"))})
	if ch := channelTo(t, first, "quorum"); !confirmed(ch, "quorum", "one") || !confirmed(ch, "quorum", "two") {
		t.Fatal("no confirm")
	}
	noError(t, first.Stop())
	wantMessage(t, channelTo(t, third, "quorum"), "quorum", "one")
	first = startGuest(t, server.Options{Settings: settings}) // on another port
	wantMessage(t, channelTo(t, first, "quorum"), "quorum", "two")
	noError(t, errors.Join(first.Stop(), second.Stop(), third.Stop()))
}

// The start is cancelled when the node calls a peer, or a server of definitions, that never responds.
func TestCancelledStart(t *testing.T) {
	leavesNothing(t)
	dir := t.TempDir()
	for _, waits := range []string{"peer", "peer, with a directory", "definitions"} {
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		noError(t, err)
		defer silent.Close()
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			conn, err := silent.Accept()
			cancel()
			if err == nil {
				io.Copy(io.Discard, conn)
				conn.Close()
			}
		}()
		settings := member(silent.Addr().String())
		switch waits {
		case "peer, with a directory":
			settings["data-dir"] = dir
		case "definitions":
			settings["definitions"] = "https://" + silent.Addr().String()
		}
		if _, err := server.Start(ctx, server.Options{Settings: settings}); !errors.Is(err, context.Canceled) {
			t.Fatalf("%s: %v", waits, err)
		}
	}
	settings := member("")
	settings["data-dir"] = dir
	channelTo(t, startGuest(t, server.Options{Settings: settings}), "classic")
}
