package mgmt

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// fixture is a broker with its API, without listeners.
type fixture struct {
	*Server
	t testing.TB
}

// newNode opens a broker in an empty directory and stops it when the test ends.
func newNode(t testing.TB) *fixture {
	t.Helper()
	return newNodeWith(t, func(*broker.Options) {})
}

// newNodeWith is newNode with changed options.
func newNodeWith(t testing.TB, change func(*broker.Options)) *fixture {
	t.Helper()
	o := broker.Options{NodeName: "amqpd@test", DataDir: t.TempDir(), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256, HandshakeTimeout: testTimeout}
	change(&o)
	b, err := broker.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	s := New(Options{Broker: b})
	t.Cleanup(func() {
		s.Stop(t.Context())
		if err := b.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return &fixture{s, t}
}

// password is the password of every test user.
const password = "secret"

// addUser creates a user with the given tags and full permissions in the given virtual hosts.
func (n *fixture) addUser(name string, tags []string, vhosts ...string) {
	n.t.Helper()
	algorithm, hash, err := auth.HashPassword(meta.HashSHA256, password)
	if err != nil {
		n.t.Fatal(err)
	}
	n.apply(meta.PutUser{User: meta.User{Name: name, PasswordHash: hash, HashingAlgorithm: algorithm, Tags: tags}})
	for _, v := range vhosts {
		n.apply(meta.PutPermission{Permission: meta.Permission{User: name, Vhost: v, Configure: ".*", Write: ".*", Read: ".*"}})
	}
}

// apply changes the definitions.
func (n *fixture) apply(c meta.Command) {
	n.t.Helper()
	if err := n.broker.Apply(c); err != nil {
		n.t.Fatal(err)
	}
}

// edit changes a request before it is sent.
type edit func(*http.Request)

// as sends the request as a user created by addUser, or without credentials for "".
func as(user string) edit {
	return func(r *http.Request) {
		r.Header.Del("Authorization")
		if user != "" {
			r.SetBasicAuth(user, password)
		}
	}
}

// header sets a header.
func header(name, value string) edit { return func(r *http.Request) { r.Header.Set(name, value) } }

// ask sends a request as guest from localhost.
func (n *fixture) ask(method, path, body string, edits ...edit) *httptest.ResponseRecorder {
	n.t.Helper()
	var in io.Reader
	if body != "" {
		in = strings.NewReader(body)
	}
	r := httptest.NewRequest(method, path, in)
	r.RemoteAddr, r.Host = "127.0.0.1:50000", "localhost"
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth("guest", "guest")
	for _, e := range edits {
		e(r)
	}
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	return w
}

// want sends a request and fails the test unless the response has the given status and body. An empty
// text matches any body.
func (n *fixture) want(status int, text, method, path, body string, edits ...edit) *httptest.ResponseRecorder {
	n.t.Helper()
	w := n.ask(method, path, body, edits...)
	if w.Code != status || text != "" && strings.TrimSpace(w.Body.String()) != text {
		n.t.Errorf("%s %s %.100s: %d %.300s; want %d %s", method, path, body, w.Code, w.Body, status, text)
	}
	return w
}

// testTimeout limits the wait for something that must happen.
const testTimeout = 20 * time.Second
