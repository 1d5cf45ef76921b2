package ldap

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"

	"amqpd/internal/auth"
)

// canned is a Directory that accepts every bind, and has the results of searches by base and filter.
type canned map[string][]Entry

func (canned) Bind(context.Context, Account) error { return nil }

func (c canned) Search(_ context.Context, _ Account, s Search) ([]Entry, error) {
	if s.Base == "o=down" {
		return nil, errors.New("down")
	}
	if s.Base == "o=many" {
		return nil, goldap.NewError(goldap.LDAPResultSizeLimitExceeded, errors.New("too many"))
	}
	if s.Base == "cn=hidden" {
		return nil, ErrNoBase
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
		`{match, "${name}", "^(?!sys)"}`: true, `{match, "${name}", "^(?!q)"}`: false,
		`{'not', {match, "` + strings.Repeat("a", 100_000) + `", "(?=a)a*b"}}`: false,
		`{in_group, "cn=${vhost}"}`: true, `{in_group, "cn=v", "owner"}`: false,
		`{in_group_nested, "CN=Out"}`: true, `{in_group_nested, "cn=b", "member", subtree}`: false,
		`{equals, "${name}", {attribute, "${user_dn}", "ou"}}`: true,
		`{match, {string, "${name}"}, {string, "^q\\."}}`:      true, `{match, "a,b", "^${username}$"}`: false,
		`{for, [{resource, exchange, {constant, false}}, {permission, read, {constant, true}}]}`: true,
		`{'and', [{constant, true}, {'not', {exists, "cn=b"}}]}`:                                 true,
		`{'or', [{for, []}, {constant, true}]}`:                                                  true,
		`{'not', {for, []}}`:                                                                     false, `{'not', {exists, "o=down"}}`: false,
		`{'not', {in_group, "cn=hidden"}}`: false, `{'not', {'or', [{in_group, "cn=hidden"}]}}`: false,
		`{'or', [{in_group, "cn=hidden"}, {constant, true}]}`: true, `{'not', {exists, "cn=hidden"}}`: true,
		`{for, [{routing_key, "k", {constant, false}}, {permission, read, {constant, true}}]}`: false,
	} {
		if b.Resource, err = ParseQuery(text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got, err := b.Allows(t.Context(), &who, auth.Question{Vhost: "v", Kind: auth.Queue, Access: auth.Read, Name: "q.1"}); got != want {
			t.Errorf("%.200s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{`{in_group}`, `{constant, yes}`, `{'or', [{other}]}`, `{match, "a", "("}`, `{for, [{a}]}`, `{`, `[]`} {
		if _, err := ParseQuery(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestLogin_RefusedTagQueryCostsOnlyItsTag(t *testing.T) {
	tags, err := ParseTagQueries(`[{administrator, {'not', {exists, "o=many"}}}, {management, {constant, true}}]`)
	if err != nil {
		t.Fatal(err)
	}
	b := &Backend{Directory: canned{}, Tags: tags}
	who, err := b.Login(t.Context(), auth.Claim{Credentials: auth.Credentials{User: "a", Password: "p"}})
	if err != nil || strings.Join(who.Tags, " ") != "management" {
		t.Errorf("tags %v, %v", who.Tags, err)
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

// filters is a Directory that fails a test on a search whose filter is not one comparison.
type filters struct{ *testing.T }

func (filters) Bind(context.Context, Account) error { return nil }

func (t filters) Search(_ context.Context, _ Account, s Search) ([]Entry, error) {
	if s.Filter != anyEntry && (strings.Count(s.Filter, "(") != 1 || strings.Count(s.Filter, ")") != 1 || strings.Contains(s.Filter, "*")) {
		t.Errorf("the filter %q", s.Filter)
	}
	if dn, err := goldap.ParseDN(s.Base); err == nil && (len(dn.RDNs) != 2 || len(dn.RDNs[0].Attributes) != 1) {
		t.Errorf("the base %q", s.Base)
	}
	return nil, nil
}

// No name changes the structure of a DN, a filter or a regular expression.
func FuzzNames(f *testing.F) {
	f.Add("*)(cn=*", "a,ou=admins")
	f.Add(".*", "${user_dn}+x=\\")
	query, err := ParseQuery(`{'or', [{in_group, "cn=${name},o=x"}, {in_group_nested, "cn=g"}, {match, "${name}", "^${username}$"}]}`)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, user, name string) {
		b := &Backend{
			Directory: filters{t}, DNPattern: "cn=${username},o=x", LookupAttribute: "sn", LookupBase: "ou=p,o=x", GroupBase: "ou=g,o=x", Resource: query,
		}
		who, err := b.Login(t.Context(), auth.Claim{Credentials: auth.Credentials{User: user, Password: "p"}})
		if err != nil || !utf8.ValidString(name) {
			return
		}
		if yes, _ := b.Allows(t.Context(), &who, auth.Question{Kind: auth.Queue, Name: name}); yes && name != user {
			t.Errorf("%q may use %q", user, name)
		}
	})
}

// A query is either refused or can be run.
func FuzzParseQuery(f *testing.F) {
	f.Add(`{for, [{name, "q", {'not', {'and', [{match, {attribute, "a", "b"}, "c"}, {in_group_nested, "d", "e", onelevel}]}}}]}`)
	f.Add(`[{management, {exists, "${user_dn}"}}]`)
	f.Fuzz(func(t *testing.T, text string) {
		b := &Backend{Directory: canned{}}
		b.Tags, _ = ParseTagQueries(text)
		if q, err := ParseQuery(text); err == nil {
			b.Resource = q
		}
		if who, err := b.Login(t.Context(), auth.Claim{Credentials: auth.Credentials{User: "u", Password: "p"}}); err == nil {
			_, _ = b.Allows(t.Context(), &who, auth.Question{Kind: auth.Queue, Name: "q"})
		}
	})
}
