package ldap

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"amqpd/broker/auth"
)

// canned is a Directory that accepts every bind, and has the results of searches by base and filter.
type canned map[string][]Entry

func (canned) Bind(context.Context, Account) error { return nil }

func (c canned) Search(_ context.Context, _ Account, s Search) ([]Entry, error) {
	if s.Base == "o=down" {
		return nil, errors.New("down")
	}
	return c[s.Base+s.Filter], nil
}

func TestQueries(t *testing.T) {
	b := &Backend{DNPattern: "cn=${username},o=x", GroupBase: "o=x", Directory: canned{
		`cn=a\,.*,o=x(objectClass=*)`:   {{Values: []string{"one", "q.1"}}},
		`cn=v(member=cn=a\5c,.\2a,o=x)`: {{}},
		`o=x(member=cn=a\5c,.\2a,o=x)`:  {{DN: "cn=in"}},
		`o=x(member=cn=in)`:             {{DN: "cn=out"}},
		`o=x(member=cn=out)`:            {{DN: "cn=in"}},
	}}
	claim := auth.Claim{Credentials: auth.Credentials{User: "a,.*"}}
	if _, err := b.Login(t.Context(), claim); !errors.Is(err, auth.ErrRefused) {
		t.Errorf("an empty password: %v", err)
	}
	claim.Password = "p"
	who, err := b.Login(t.Context(), claim)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		`{exists, "${user_dn}"}`: true, `{exists, "cn=${username},o=x"}`: true, `{exists, "cn=b"}`: false,
		`{in_group, "cn=${vhost}"}`: true, `{in_group, "cn=v", "owner"}`: false,
		`{in_group_nested, "CN=Out"}`: true, `{in_group_nested, "cn=b", "member", subtree}`: false,
		`{equals, "${name}", {attribute, "${user_dn}", "ou"}}`: true,
		`{match, {string, "${name}"}, {string, "^q\\."}}`:      true, `{match, "a,b", "^${username}$"}`: false,
		`{for, [{resource, exchange, {constant, false}}, {permission, read, {constant, true}}]}`: true,
		`{'and', [{constant, true}, {'not', {exists, "cn=b"}}]}`:                                 true,
		`{'or', [{for, []}, {constant, true}]}`:                                                  true,
		`{'not', {for, []}}`:                                                                     false, `{'not', {exists, "o=down"}}`: false,
	} {
		if b.Resource, err = ParseQuery(text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got, err := b.Allows(t.Context(), &who, auth.Question{Vhost: "v", Kind: auth.Queue, Access: auth.Read, Name: "q.1"}); got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{`{in_group}`, `{constant, yes}`, `{'or', [{other}]}`, `{match, "a", "("}`, `{for, [{a}]}`, `{`, `[]`} {
		if _, err := ParseQuery(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestPool_SilentServersTimeOut(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	p := &Pool{Servers: []string{l.Addr().String(), l.Addr().String()}, MaxIdle: 1}
	if err := p.Bind(ctx, Account{"cn=a", "p"}); err == nil || len(p.idle) != 0 {
		t.Errorf("%v, with %d idle connections", err, len(p.idle))
	}
}
