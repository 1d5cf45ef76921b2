package cli_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
)

// oddPieces mean something to YAML, to JSON, to a URL or to the variables of a file.
var oddPieces = []string{
	"a", "no", "on", "null", "~", "true", "007", "1e3", "12:30", "2027-01-31", "$", "${", "${HOME}", "$${", "}", "{{", "#", " ", ": ", "- ", "!", "*", "&",
	"<<", "=", "'", `"`, `\`, "/", ".", "%", "?", "|", "\t", "é", "😀", "\u2028", "\u0085", "\ufeff", "********", "x://u:$(P)@h",
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func oddText(r *rand.Rand) string {
	var text strings.Builder
	for range 1 + r.IntN(3) {
		text.WriteString(pick(r, oddPieces...))
	}
	return text.String()
}

func oddValue(r *rand.Rand) any {
	return pick[any](r, oddText(r), oddText(r)+"\n", "2", nil, true, int8(-3), int64(1<<62), 1.5, 2.0, 1e21, time.Unix(1e9, 0),
		[]any{oddText(r), nil}, amqp.Table{oddText(r): oddText(r)}, amqp.Table{}, []any{})
}

// oddArguments returns arguments that a broker stores without checking them.
func oddArguments(r *rand.Rand, keys ...string) amqp.Table {
	arguments := amqp.Table{}
	for range r.IntN(4) {
		arguments[pick(r, append(keys, oddText(r))...)] = oddValue(r)
	}
	return arguments
}

// declareOddly fills the virtual host as clients and imports might.
func (n *testNode) declareOddly(r *rand.Rand, vhost string) {
	conn, err := amqp.Dial("amqp://dev:secret@" + n.Addr("amqp") + "/" + vhost)
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	for i := 0; i < 5 && err == nil; i++ {
		queue, exchange := oddText(r)+strings.Repeat("q", i), oddText(r)+strings.Repeat("x", i)
		arguments := oddArguments(r, "x-delivery-limit", "x-consumer-timeout", "x-mesage-ttl")
		arguments["x-queue-type"], arguments["x-dead-letter-exchange"] = "quorum", oddText(r)
		_, err = ch.QueueDeclare(queue, true, false, false, false, arguments)
		if err == nil {
			err = ch.ExchangeDeclare(exchange, pick(r, "direct", "topic", "headers"), true, false, false, false, oddArguments(r, "x-message-ttl"))
		}
		if err == nil {
			err = ch.QueueBind(queue, oddText(r), exchange, false, oddArguments(r, "x-expires"))
		}
	}
	if err != nil {
		n.t.Fatal(err)
	}
	n.api(http.MethodPost, "/api/definitions/"+vhost, object{
		"queues":     []object{{"name": "plain"}},
		"exchanges":  []object{{"name": "plugin", "type": "x-of-a-plugin"}},
		"bindings":   []object{{"source": pick(r, "plugin", "amq.direct", "amq.fanout"), "destination": "plain", "routing_key": nil}},
		"policies":   []object{{"name": oddText(r), "pattern": `^a$|\${2}`, "definition": object{"dead-letter-routing-key": oddText(r), "of-a-plugin": 1}}},
		"parameters": []object{{"component": "of-a-plugin", "name": "p", "value": 1}},
	}, nil)
}

func TestExport_WhateverItPrintsCanBeApplied(t *testing.T) {
	n, r := startNode(t), testseed.New()
	in := func(vhost string) *testNode {
		team := n.team("dev", vhost, ".*")
		team.flags = append(team.flags, "--vhost", vhost)
		return team
	}
	for round := range 20 {
		source, target := in(fmt.Sprint("source", round)), in(fmt.Sprint("target", round))
		n.declareOddly(r, fmt.Sprint("source", round))
		export := []string{"export", fmt.Sprint("--json=", round%2 == 1)}
		file := source.ok(export...).out
		source.checks(0, file, "--prune")
		target.applies(file, "shop", "--yes")
		target.checks(0, file, "--prune")
		if again := target.ok(export...).out; again != file || !strings.Contains(file, "quorum") {
			t.Fatalf("round %d: the export was\n%s\nand has become\n%s", round, file, again)
		}
	}
}
