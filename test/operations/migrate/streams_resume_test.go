package migrate

import (
	"bytes"
	"net/http"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/archive"
	"amqpd/test/internal/must"
)

// skipTo leaves a gap in the offsets of the stream s on amqpd, as retention and stored offsets do on RabbitMQ.
func (s side) skipTo(offset uint64) {
	s.t.Helper()
	block := archive.Item{Kind: archive.End, Value: offset}.Append(nil)
	got, err := http.Post(s.api+"/api/restore/queues/"+s.vhost+"/s?stream=true", "application/octet-stream", bytes.NewReader(block))
	must.OK(s.t, err)
	defer got.Body.Close()
	if got.StatusCode >= 300 {
		s.t.Fatalf("the restore answers %s", got.Status)
	}
}

// copyAndReplace copies a stream s of three messages, and replaces it on the source with one that has bodies.
func (p *pair) copyAndReplace(flags []string, bodies ...string) {
	p.t.Helper()
	p.source.fill("s", false, streamType, []string{"a", "b", "c"})
	p.expect(0, flags, "Moved 3 messages")
	p.source.ask("DELETE", "queues/{}/s", nil, nil)
	p.source.fill("s", false, streamType, bodies)
}

var overAMQP = []string{"--from-stream", "none"}

var resumeCases = map[string]func(p *pair){
	"a longer stream, over AMQP": func(p *pair) {
		p.copyAndReplace(overAMQP, numbered(5)...)
		p.expect(exitLeft, overAMQP, "was declared again")
		p.expect(exitLeft, nil, "was declared again")
	},
	"a longer stream, after the stream protocol": func(p *pair) {
		p.copyAndReplace(nil, numbered(5)...)
		p.expect(exitLeft, overAMQP, "was declared again")
	},
	"the same body with other properties": func(p *pair) {
		p.copyAndReplace(overAMQP, "x", "y")
		p.source.publish("", "s", amqp.Publishing{MessageId: "new", Body: []byte("c")})
		p.expect(exitLeft, overAMQP, "was declared again")
	},
	"a gap in place of the last copied message": func(p *pair) {
		p.copyAndReplace(nil, "x")
		p.source.skipTo(3)
		p.source.fill("s", false, streamType, numbered(2))
		p.expect(exitLeft, nil, "was declared again")
	},
	"a source that has dropped what was copied": func(p *pair) {
		p.copyAndReplace(nil)
		p.source.skipTo(3)
		p.source.fill("s", false, streamType, numbered(2))
		p.expect(0, nil, "Moved 2 messages")
	},
	"a target that has only skipped to the first offset": func(p *pair) {
		for _, s := range []side{p.source, p.target} {
			s.fill("s", false, streamType, nil)
			s.skipTo(3)
		}
		p.source.fill("s", false, streamType, numbered(2))
		p.expect(0, nil, "Moved 2 messages")
	},
	// The way back would take them for imported ones, and leave them out.
	"messages on the target below the source's first offset": func(p *pair) {
		p.source.fill("s", false, streamType, nil)
		p.source.skipTo(3)
		p.source.fill("s", false, streamType, numbered(2))
		p.target.fill("s", false, streamType, numbered(1))
		p.expect(exitLeft, nil, "has received other messages")
	},
}

func TestStreams_Resume(t *testing.T) {
	t.Setenv("MIGRATE_FROM", "") // skipTo needs amqpd
	n := startNodes(t)
	for name, run := range resumeCases {
		t.Run(name, func(t *testing.T) { run(n.pair(t)) })
	}
}
