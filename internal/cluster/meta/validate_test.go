package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/policy"
)

// Values just below a size limit are accepted and larger ones are refused, but an existing oversized
// value may be put again.
func TestFit_Sizes(t *testing.T) {
	text := func(n int) string { return strings.Repeat("v", n) }
	args := func(n int) amqp.Table { return amqp.Table{{Key: "a", Value: amqp.LongStr(text(n))}} }
	for _, c := range []struct {
		what string
		most int
		make func(n int) Command
	}{
		{"queue", policy.MaxArguments, func(n int) Command { return PutQueue{Queue: Queue{Vhost: "/", Name: "q", Arguments: args(n)}} }},
		{"exchange", policy.MaxArguments, func(n int) Command { return PutExchange{Exchange: Exchange{Vhost: "/", Name: "x", Arguments: args(n)}} }},
		{"parameter", policy.MaxBody, func(n int) Command {
			return PutParameter{Parameter{"/", "shovel", "p", json.RawMessage(`"` + text(n) + `"`)}}
		}},
		{"global parameter", policy.MaxBody, func(n int) Command {
			return PutGlobalParameter{GlobalParameter{"p", json.RawMessage(`"` + text(n) + `"`)}}
		}},
		{"policy", policy.MaxBody, func(n int) Command {
			return PutPolicy{Policy: Policy{Vhost: "/", Name: "p", Definition: policy.Definition{"x": text(n)}}}
		}},
	} {
		s := New()
		apply(t, s, PutVhost{Vhost{Name: "/"}})
		if _, err := s.Apply(c.make(c.most)); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "larger than") {
			t.Errorf("%s past the limit: %v", c.what, err)
		}
		if _, err := s.Apply(c.make(c.most - 100)); err != nil {
			t.Errorf("%s below the limit: %v", c.what, err)
		}
	}
	large := json.RawMessage(`"` + text(policy.MaxBody) + `"`)
	if err := valueFits("parameter", "/", "p", large, large); err != nil {
		t.Errorf("a value of an earlier release is put again: %v", err)
	}
}

// The parameters and policies of a virtual host share one size limit, and deleting them frees their
// share.
func TestFit_AllRulesTogether(t *testing.T) {
	s := New()
	apply(t, s, PutVhost{Vhost{Name: "/"}})
	value := json.RawMessage(`"` + strings.Repeat("v", policy.MaxBody-2) + `"`)
	name := func(i int) string { return fmt.Sprint("p", i) }
	for what, make := range map[string]func(i int) (put, del Command){
		"parameters": func(i int) (Command, Command) {
			return PutParameter{Parameter{"/", "shovel", name(i), value}}, DeleteParameter{"/", "shovel", name(i)}
		},
		"global parameters": func(i int) (Command, Command) {
			return PutGlobalParameter{GlobalParameter{name(i), value}}, DeleteGlobalParameter{name(i)}
		},
	} {
		for i := range policy.MaxRules / policy.MaxBody {
			put, _ := make(i)
			apply(t, s, put)
		}
		put, _ := make(-1)
		again, del := make(0)
		if _, err := s.Apply(put); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "together") {
			t.Errorf("one of the %s more: %v", what, err)
		}
		for _, c := range []Command{again, del, put} {
			apply(t, s, c)
		}
	}
	if err := s.View().verify(); err != nil {
		t.Error(err)
	}
}
