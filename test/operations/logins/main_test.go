package logins

import (
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// configured writes RabbitMQ's two files and returns the flags that read them.
func configured(t *testing.T, conf, advanced string) []string {
	t.Helper()
	dir := t.TempDir()
	must.OK(t, os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), []byte(conf), 0o600))
	must.OK(t, os.WriteFile(filepath.Join(dir, "advanced.config"), []byte(advanced), 0o600))
	return []string{"--config", dir, "--password-hashing", "rabbit_password_hashing_sha256"}
}

func connect(t *testing.T, n *node.Node, user, password string) *amqp.Connection {
	t.Helper()
	c, err := addresses{"amqp": n.Addr}.amqp(login{user, password})
	must.OK(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func channel(t *testing.T, c *amqp.Connection) *amqp.Channel {
	t.Helper()
	ch, err := c.Channel()
	must.OK(t, err)
	return ch
}

func declare(ch *amqp.Channel, queue string) error {
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	return err
}

func wantCode(t *testing.T, err error, code int) {
	t.Helper()
	if e := (*amqp.Error)(nil); !errors.As(err, &e) || e == nil || e.Code != code {
		t.Fatalf("got %v, want %d", err, code)
	}
}

func receive[T any](t *testing.T, from <-chan T) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(must.Timeout):
		t.Fatal("nothing arrives")
		panic("unreachable")
	}
}

// api returns the address of a node's API.
func api(n *node.Node) addresses { return addresses{"http": n.HTTP} }

// call sends a request to the API, after prepare has added the credentials.
func (a addresses) call(t *testing.T, method, path, body string, prepare func(*http.Request)) (status int, text string, cookies []*http.Cookie) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+a["http"]+"/api"+path, strings.NewReader(body))
	must.OK(t, err)
	r.Header.Set("X-Requested-With", "test")
	r.Header.Set("Content-Type", "application/json")
	prepare(r)
	response, err := http.DefaultClient.Do(r)
	must.OK(t, err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	must.OK(t, err)
	return response.StatusCode, string(content), response.Cookies()
}

func basic(user, password string) func(*http.Request) {
	return func(r *http.Request) { r.SetBasicAuth(user, password) }
}

func bearer(token string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

// keepsSecret checks that neither the log, which has the audit trail, nor the settings show a secret.
func keepsSecret(t *testing.T, n *node.Node, flags []string, secret string) {
	t.Helper()
	settings, code := amqpd.Run(t, append([]string{"config"}, flags...)...)
	if code != 0 || strings.Contains(settings+n.Log(), secret) {
		t.Errorf("amqpd config exits with %d, or %q shows in:\n%s\n%s", code, secret, settings, n.Log())
	}
}

// refused checks a login over HTTP, where a refusal comes without AMQP's delay of three seconds.
func refused(t *testing.T, n *node.Node, user, password string) {
	t.Helper()
	if status, text, _ := api(n).call(t, "GET", "/whoami", "", basic(user, password)); status != http.StatusUnauthorized || !strings.Contains(text, "Login failed") {
		t.Errorf("%s with %q: %d %s", user, password, status, text)
	}
}
