package broker

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"amqpd/internal/cluster"
	"amqpd/store"
)

func TestLaterRelease_CommandAndSnapshot(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 1)[0]
	machine := b.cluster.(*testNode).config.Machine
	command := append(make([]byte, 16), 1, 255)
	if err, _ := machine.Apply(99, command).(error); !errors.Is(err, cluster.ErrLaterRelease) {
		t.Errorf("command: %v", err)
	}
	snapshot := []byte("\x00\x00\x00\x03new\x00\x00\x00\x01\x01")
	if err := machine.Restore(bytes.NewReader(snapshot)); !errors.Is(err, cluster.ErrLaterRelease) || b.vhost("/") == nil {
		t.Errorf("snapshot: %v", err)
	}
}

func TestLaterRelease_StoredDefinition(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		if b.cluster != nil { // a member has no definitions in its store
			return
		}
		k.guest()
		k.durable(1, "q", nil)
		k.confirms(1)
		k.publish(1, "", "q", persistent, "m")
		answers(t, k, 1)
		k.bye()
		b.store.WriteDefinitions([]store.Change{{Key: "new/kind", Value: []byte{1}}})
		stop(t, b)
		dir, log := b.initial.DataDir, slog.New(slog.DiscardHandler)
		if _, err := Open(Options{DataDir: dir, Log: log}); !errors.Is(err, cluster.ErrLaterRelease) {
			t.Fatalf("open: %v", err)
		}
		s, err := store.Open(store.Options{Dir: dir, Log: log})
		if err != nil {
			t.Fatal(err)
		}
		s.WriteDefinitions([]store.Change{{Key: "new/kind"}})
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		_, k = reopen(t, b)
		k.awaitGet(1, "q")
	})
}
