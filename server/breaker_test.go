package server

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/disk"
)

// failingDisk returns a file system, and a function after which no write or sync succeeds on it. They fail
// either for the Raft log or for everything else.
func failingDisk(raft bool) (fs disk.FS, fail func()) {
	var failed atomic.Bool
	return &disk.FaultyFS{FS: disk.SystemFS{}, Before: func(op disk.Op) error {
		if failed.Load() && (op.Kind == disk.OpSync || op.Kind == disk.OpWrite) && strings.Contains(op.Name, "/consensus/") == raft {
			return syscall.EIO
		}
		return nil
	}}, func() { failed.Store(true) }
}

func wantDiskError(t *testing.T, s *Server) {
	t.Helper()
	if err := s.Wait(); !errors.Is(err, syscall.EIO) || s.Stop() != err {
		t.Fatalf("the node has stopped with %v", err)
	}
}

// Whichever way a client waits for the disk, it hears of no success.
func TestDiskFails(t *testing.T) {
	t.Parallel()
	for _, request := range []string{"confirm", "stream", "commit", "declare", "HTTP", "command"} {
		t.Run(request, func(t *testing.T) {
			fs, fail := failingDisk(false)
			settings := single()
			settings["data-dir"] = t.TempDir()
			s := startGuest(t, Options{Settings: settings, fs: fs})
			if !confirmed(channelTo(t, s, "classic"), "classic", "before") {
				t.Fatal("no confirm")
			}
			noError(t, rabbitmqctl(settings["data-dir"], "add_vhost", "before"))
			ch, api, succeeded := channelTo(t, s, "stream"), s.Addr("http"), false
			fail()
			switch request {
			case "confirm":
				succeeded = confirmed(ch, "classic", "after")
			case "stream":
				succeeded = confirmed(ch, "stream", "after")
			case "commit":
				succeeded = errors.Join(ch.Tx(), ch.Publish("", "classic", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}), ch.TxCommit()) == nil
			case "declare":
				succeeded = ch.ExchangeDeclare("x", "direct", true, false, false, false, nil) == nil
			case "HTTP":
				r, err := http.Post("http://guest:guest@"+api+"/api/bindings/%2f/e/amq.direct/q/classic", "application/json", strings.NewReader("{}"))
				if err == nil {
					succeeded = true
					r.Body.Close()
				}
			case "command":
				succeeded = rabbitmqctl(settings["data-dir"], "add_vhost", "after") == nil
			}
			if succeeded {
				t.Fatal("the request has succeeded")
			}
			wantDiskError(t, s)
			wantMessage(t, channelTo(t, startGuest(t, Options{Settings: settings}), "classic"), "classic", "before")
		})
	}
}

func TestDiskFails_InACluster(t *testing.T) {
	t.Parallel()
	for name, raft := range map[string]bool{"store": false, "Raft log": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fs, fail := failingDisk(raft)
			failing := startGuest(t, Options{Settings: member(""), fs: fs})
			other := startGuest(t, Options{Settings: member(failing.Addr("cluster"))})
			startGuest(t, Options{Settings: member(failing.Addr("cluster"))})
			near, far := channelTo(t, failing, "classic"), channelTo(t, other, "classic")
			if !confirmed(channelTo(t, failing, "quorum"), "quorum", "before") || !confirmed(far, "classic", "before") {
				t.Fatal("no confirm")
			}
			fail()
			if raft && near.ExchangeDeclare("x", "direct", true, false, false, false, nil) == nil {
				t.Error("a declare has succeeded")
			}
			if raft {
				wantDiskError(t, failing) // its store works until then
			}
			forwarded := make(chan bool, 1)
			go func() { forwarded <- confirmed(far, "classic", "after") }()
			wantDiskError(t, failing)
			wantMessage(t, channelTo(t, other, "quorum"), "quorum", "before")
			noError(t, other.Stop())
			if <-forwarded {
				t.Error("a message for the failed node was confirmed by another")
			}
		})
	}
}

// The disk fails, or the start is cancelled, at one disk operation after the other. The directory stays usable.
func TestStart_Interrupted(t *testing.T) {
	t.Parallel()
	step := int64(17)
	if os.Getenv("AMQPD_LONG") != "" {
		step = 1
	}
	for _, how := range []string{"single node fails", "member fails", "member is cancelled"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			for at := step; startInterrupted(t, how, at); at += step {
				t.Logf("interrupted at operation %d", at)
			}
		})
	}
}

// startInterrupted reports whether the start has come as far as operation number at.
func startInterrupted(t *testing.T, how string, at int64) bool {
	settings := single()
	if strings.HasPrefix(how, "member") {
		settings = member("")
	}
	settings["data-dir"] = t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var count atomic.Int64
	s, err := Start(ctx, Options{Settings: settings, fs: &disk.FaultyFS{FS: disk.SystemFS{}, Before: func(op disk.Op) error {
		switch {
		case !op.Kind.Changes() || count.Add(1) < at:
		case strings.HasSuffix(how, "fails"):
			return syscall.EIO
		default:
			cancel()
		}
		return nil
	}}})
	reached := count.Load() >= at
	if err == nil {
		s.Stop()
	} else if !errors.Is(err, context.Canceled) && !strings.Contains(err.Error(), syscall.EIO.Error()) {
		t.Errorf("operation %d: %v", at, err)
	}
	s = startGuest(t, Options{Settings: settings})
	channelTo(t, s, "classic")
	noError(t, s.Stop())
	return reached
}
