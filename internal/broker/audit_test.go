package broker

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// auditFields lists the fields of every audit entry.
var auditFields = []string{"time", "level", "msg", "action", "outcome", "user", "peer", "via", "vhost", "object", "detail", "reason"}

// auditTrail is an in-memory audit log.
type auditTrail struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (a *auditTrail) Write(b []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.buf.Write(b)
}

// logger returns a logger that records entries at or above a level.
func (a *auditTrail) logger(level slog.Level) *slog.Logger {
	return slog.New(slog.NewJSONHandler(a, &slog.HandlerOptions{Level: level}))
}

// lines returns the entries so far, after checking their fields.
func (a *auditTrail) lines(t *testing.T) []map[string]string {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []map[string]string
	for line := range strings.Lines(a.buf.String()) {
		fields := make(map[string]string)
		if err := json.Unmarshal([]byte(line), &fields); err != nil {
			t.Fatalf("line %s: %v", line, err)
		}
		if len(fields) != len(auditFields) {
			t.Errorf("fields of %s", line)
		}
		for _, name := range auditFields {
			if _, ok := fields[name]; !ok {
				t.Errorf("no %s in %s", name, line)
			}
		}
		out = append(out, fields)
	}
	return out
}

// find returns the entries for an action and an object.
func (a *auditTrail) find(t *testing.T, action, object string) []map[string]string {
	t.Helper()
	return slices.DeleteFunc(a.lines(t), func(f map[string]string) bool {
		return f["action"] != action || f["object"] != object
	})
}

// one returns the single entry for an action and an object.
func (a *auditTrail) one(t *testing.T, action, object string) map[string]string {
	t.Helper()
	found := a.find(t, action, object)
	if len(found) != 1 {
		t.Fatalf("%d lines of %s %q, want one, in %s", len(found), action, object, a.buf.String())
	}
	return found[0]
}

func TestAudit_OverAMQP(t *testing.T) {
	t.Parallel()
	trail := &auditTrail{}
	b := open(t, Options{Audit: trail.logger(slog.LevelInfo)})
	k := pipe(t, b).guest()
	k.durable(1, "q", nil)
	k.durable(1, "q", nil) // an identical declare changes nothing
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "short", Exclusive: true})
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "x", Type: "topic", Durable: true})
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "x", RoutingKey: "a.*"})
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})

	for _, w := range []struct{ action, object, detail string }{
		{"queue.put", "q", "type=classic"},
		{"exchange.put", "x", "type=topic"},
		{"binding.put", "x", `queue="q" key="a.*"`},
		{"queue.purge", "q", "messages=0"},
		{"queue.delete", "q", ""},
	} {
		line := trail.one(t, w.action, w.object)
		if line["user"] != "guest" || line["via"] != "amqp" || line["peer"] != "pipe" || line["vhost"] != "/" ||
			line["outcome"] != "done" || line["detail"] != w.detail {
			t.Errorf("line %v, want detail %q of guest", line, w.detail)
		}
	}
	if found := trail.find(t, "queue.put", "short"); len(found) > 0 {
		t.Errorf("an exclusive queue is told of at info: %v", found)
	}
	if line := trail.one(t, "user.put", "guest"); line["via"] != "node" || line["user"] != "" {
		t.Errorf("the first start's user is said to come from %v", line)
	}
}

// A refused client chooses the name that is logged, so it is cut to the maximum name length and kept
// valid text.
func TestAudit_NamesOfAnyLength(t *testing.T) {
	t.Parallel()
	trail, log := &auditTrail{}, &auditTrail{}
	b := open(t, Options{Audit: trail.logger(slog.LevelInfo), Log: log.logger(slog.LevelDebug)})
	for _, name := range []string{strings.Repeat("u", 1<<20), strings.Repeat("\xff", 1<<20), strings.Repeat("é", 200)} {
		_, err := b.Login(name, "x", nil)
		b.AuditRefusedLogin(Actor{Via: "http"}, strings.Repeat("d", 5000), err)
		k := pipe(t, b)
		k.write([]byte("AMQP\x00\x00\x09\x01"))
		want[amqp.ConnectionStart](k, 0)
		k.send(0, &amqp.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00" + name[:min(len(name), 4000)] + "\x00x"})
		for _, ok := k.frameOrEnd(); ok; _, ok = k.frameOrEnd() {
		}
	}
	for _, line := range trail.find(t, "login", "") {
		t.Errorf("without a name: %v", line)
	}
	lines := slices.DeleteFunc(trail.lines(t), func(f map[string]string) bool { return f["action"] != "login" })
	if len(lines) != 6 {
		t.Errorf("%d lines of logins", len(lines))
	}
	for _, line := range lines {
		if len(line["user"]) > 255 || len(line["object"]) > 255 || len(line["detail"]) > auditDetail || strings.Contains(line["user"], "\xc3\ufffd") {
			t.Errorf("line %v", line)
		}
	}
	for line := range strings.Lines(log.buf.String()) {
		if len(line) > 1500 || !utf8.ValidString(line) {
			t.Errorf("a line of %d bytes: %.300s", len(line), line)
		}
	}
}

func TestAudit_TransientAtDebug(t *testing.T) {
	t.Parallel()
	trail := &auditTrail{}
	b := open(t, Options{Audit: trail.logger(slog.LevelDebug)})
	k := pipe(t, b).guest()
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "short", Exclusive: true})
	if line := trail.one(t, "queue.put", "short"); line["level"] != "DEBUG" {
		t.Errorf("line %v", line)
	}
}

func TestAudit_Refusals(t *testing.T) {
	t.Parallel()
	trail := &auditTrail{}
	b := open(t, Options{Audit: trail.logger(slog.LevelInfo)})
	const secret = "MARKED-SECRET"
	k := pipe(t, b)
	k.write([]byte("AMQP\x00\x00\x09\x01"))
	want[amqp.ConnectionStart](k, 0)
	k.send(0, &amqp.ConnectionStartOk{
		ClientProperties: amqp.Table{{Key: "capabilities", Value: amqp.TableOf(k.caps)}},
		Mechanism:        "PLAIN", Response: "\x00mallory\x00" + secret, Locale: "en_US",
	})
	k.closed()
	line := trail.one(t, "login", "mallory")
	if line["outcome"] != "refused" || line["user"] != "mallory" || line["reason"] != auth.ErrRefused.Error() ||
		line["detail"] != "mechanism=PLAIN" {
		t.Errorf("line %v", line)
	}
	if strings.Contains(trail.buf.String(), secret) {
		t.Error("the password is in the audit log")
	}
}

// No command that contains a secret writes it to the audit log.
func TestAudit_NoSecrets(t *testing.T) {
	t.Parallel()
	trail := &auditTrail{}
	b := open(t, Options{Audit: trail.logger(slog.LevelDebug)})
	const secret = "MARKED-SECRET"
	who := Actor{User: "root", Peer: "192.0.2.1:5", Via: "http"}
	commands := []meta.Command{
		meta.PutUser{User: meta.User{Name: "u", PasswordHash: secret, HashingAlgorithm: meta.HashSHA256, Tags: []string{"monitoring"}}},
		meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: "shovel", Name: "s", Value: []byte(`{"src-uri":"amqp://u:` + secret + `@h"}`)}},
		meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: "g", Value: []byte(`"` + secret + `"`)}},
		meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", Pattern: ".*", ApplyTo: "queues", Definition: policy.Definition{"max-length": int64(5)}}},
	}
	for _, c := range commands {
		if err := b.ApplyFor(who, c); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.ApplyFor(who, meta.Batch{Commands: commands}); err != nil {
		t.Fatal(err)
	}
	for _, o := range []struct{ action, object, detail string }{
		{"user.put", "u", "tags=monitoring"},
		{"parameter.put", "s", "component=shovel"},
		{"global-parameter.put", "g", ""},
		{"policy.put", "p", `pattern=".*" apply-to=queues priority=0 definition={"max-length":5}`},
	} {
		found := trail.find(t, o.action, o.object)
		if len(found) == 0 {
			t.Errorf("no line of %s %s", o.action, o.object)
			continue
		}
		if f := found[0]; f["user"] != who.User || f["peer"] != who.Peer || f["via"] != "http" || f["detail"] != o.detail {
			t.Errorf("line %v", f)
		}
	}
	if strings.Contains(trail.buf.String(), secret) {
		t.Error("a secret is in the audit log:", trail.buf.String())
	}
}

func TestAudit_LongDetailIsCut(t *testing.T) {
	t.Parallel()
	trail := &auditTrail{}
	b := open(t, Options{Audit: trail.logger(slog.LevelInfo)})
	b.Audit(AuditEvent{Action: "a", Object: "o", Detail: strings.Repeat("x", 1<<20)})
	if n := len(trail.one(t, "a", "o")["detail"]); n > auditDetail+3 {
		t.Errorf("%d bytes of detail", n)
	}
}
