package defs

import (
	"bytes"
	"log/slog"
	"testing"

	"amqpd/internal/cluster/meta"
)

func TestSnapshot_RoundTrip(t *testing.T) {
	state := meta.New()
	if _, err := state.Apply(meta.PutVhost{Vhost: meta.Vhost{Name: "v"}}); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := WriteSnapshot(&b, state.View()); err != nil {
		t.Fatal(err)
	}
	if _, _, err := meta.New().Replace(ReadSnapshot(bytes.NewReader(b.Bytes()[:b.Len()-1]))); err == nil {
		t.Error("a truncated snapshot is accepted")
	}
	_, view, err := meta.New().Replace(ReadSnapshot(&b))
	if err != nil {
		t.Fatal(err)
	}
	if _, exists := view.Vhost("v"); !exists {
		t.Error("the virtual host is lost")
	}
}

func TestAuditLevel(t *testing.T) {
	for i, row := range []struct {
		added   meta.Objects
		level   slog.Level
		changed bool
	}{
		{meta.Objects{}, slog.LevelInfo, false},
		{meta.Objects{Queues: []*meta.Queue{{}}}, slog.LevelDebug, true},
		{meta.Objects{Queues: []*meta.Queue{{Durable: true}, {}}}, slog.LevelInfo, true},
		{meta.Objects{Users: []string{"u"}}, slog.LevelInfo, true},
	} {
		if level, changed := AuditLevel(&meta.Result{Added: row.added}); level != row.level || changed != row.changed {
			t.Errorf("row %d: got %v, %v", i, level, changed)
		}
	}
}
