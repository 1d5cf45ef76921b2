package server

import (
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/ctl"
)

func startGuest(t *testing.T, o Options) *Server {
	t.Helper()
	o.Log = t.Output()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel() // the node must outlive it
	s, err := Start(ctx, o)
	noError(t, err)
	t.Cleanup(func() { s.Stop() })
	return s
}

// single returns the settings of a node outside a cluster. With the default hash, the logins of parallel tests could
// outlast the handshake timeout under the race detector.
func single() map[string]string {
	return map[string]string{"password-hashing": "rabbit_password_hashing_sha256"}
}

// member returns the settings of a node that joins the one at an address, or forms a cluster for "".
func member(join string) map[string]string {
	settings := map[string]string{"cluster-listen": "127.0.0.1:0", "cluster-secret": "a secret of the test", "cluster-join": join}
	maps.Copy(settings, single())
	return settings
}

// channelTo connects and declares a durable queue that is named after its type.
func channelTo(t *testing.T, s *Server, kind string) *amqp.Channel {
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

// The tests in testdata/host run as another module, and in a process of their own, where they can count goroutines.
func TestGuest_InAnotherModule(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		text, err := os.ReadFile(path)
		noError(t, err)
		return string(text)
	}
	root, err := filepath.Abs("..")
	noError(t, err)
	module := strings.Replace(read("../go.mod"), "module amqpd", "module example.com/host", 1) // with the same versions, so that nothing is fetched
	cmd := exec.CommandContext(t.Context(), "go", "test", "-v", "-vet=off", "-timeout=3m")
	cmd.Dir = dirOf(t, map[string]string{
		"go.mod":       module,
		"go.sum":       read("../go.sum"),
		"host_test.go": read("testdata/host/host_test.go"),
	})
	// In a workspace, unlike with a replace directive, amqpd's packages come from the build cache also with -trimpath.
	cmd.Env = append(cmd.Environ(), "GOPROXY=off", "GOWORK="+filepath.Join(cmd.Dir, "go.work"))
	// A workspace reads the go.mod of every dependency, also of those that only other systems compile. go mod graph fetches them.
	noError(t, exec.CommandContext(t.Context(), "go", "mod", "graph").Run())
	workspace := exec.CommandContext(t.Context(), "go", "work", "init", ".", root)
	workspace.Dir, workspace.Env = cmd.Dir, cmd.Env
	noError(t, workspace.Run())
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	noError(t, err)
}

// rabbitmqctl runs a command against the node of a directory.
func rabbitmqctl(dir string, args ...string) error {
	var out strings.Builder
	if ctl.Run("rabbitmqctl", append([]string{"--data-dir", dir}, args...), ctl.IO{Out: &out, Err: &out}) != 0 {
		return errors.New(out.String())
	}
	return nil
}

func TestGuest_Commands(t *testing.T) {
	t.Parallel()
	settings, dir := member(""), t.TempDir()
	settings["data-dir"] = dir
	s := startGuest(t, Options{Settings: settings})
	port := s.Addr("cluster")
	if !confirmed(channelTo(t, s, "classic"), "classic", "old") {
		t.Fatal("no confirm")
	}
	noError(t, rabbitmqctl(dir, "stop_app"))
	refusedWith(t, rabbitmqctl(dir, "join_cluster", "other@localhost"), "cluster-join")
	noError(t, rabbitmqctl(dir, "reset"))
	noError(t, rabbitmqctl(dir, "start_app"))
	wantMessage(t, channelTo(t, s, "classic"), "classic", "")
	if s.Addr("cluster") != port {
		t.Errorf("the node has moved from %s to %s", port, s.Addr("cluster"))
	}
	noError(t, rabbitmqctl(dir, "shutdown")) // it must not wait for this process to exit
	noError(t, s.Wait())
}

func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		s, err := Start(b.Context(), Options{})
		if err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		s.Stop()
		b.StartTimer()
	}
}
