package logins

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// configured writes RabbitMQ's two files and returns the flags that read them.
func configured(t *testing.T, conf, advanced string) []string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), []byte(conf), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "advanced.config"), []byte(advanced), 0o600))
	return []string{"--config", dir, "--password-hashing", "rabbit_password_hashing_sha256"}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dial(t *testing.T, n *node.Node, user, password string) (*amqp.Connection, error) {
	c, err := amqp.DialConfig("amqp://"+n.Addr, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}})
	if err == nil {
		t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func connect(t *testing.T, n *node.Node, user, password string) *amqp.Connection {
	t.Helper()
	c, err := dial(t, n, user, password)
	must(t, err)
	return c
}

func channel(t *testing.T, c *amqp.Connection) *amqp.Channel {
	t.Helper()
	ch, err := c.Channel()
	must(t, err)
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
	case <-time.After(node.Patience):
		t.Fatal("nothing arrives")
		panic("unreachable")
	}
}

// call sends a request to the API, after prepare has added the credentials.
func call(t *testing.T, n *node.Node, method, path, body string, prepare func(*http.Request)) (status int, text string, cookies []*http.Cookie) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTP+"/api"+path, strings.NewReader(body))
	must(t, err)
	r.Header.Set("X-Requested-With", "test")
	prepare(r)
	response, err := http.DefaultClient.Do(r)
	must(t, err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, string(content), response.Cookies()
}

func basic(user, password string) func(*http.Request) {
	return func(r *http.Request) { r.SetBasicAuth(user, password) }
}

// keepsSecret checks that neither the log, which has the audit trail, nor the settings show a secret.
func keepsSecret(t *testing.T, n *node.Node, flags []string, secret string) {
	t.Helper()
	settings, code := amqpd.Run(t, append([]string{"config"}, flags...)...)
	if code != 0 || strings.Contains(settings+n.Log(), secret) {
		t.Errorf("amqpd config exits with %d, or %q shows in:\n%s\n%s", code, secret, settings, n.Log())
	}
}

// socket connects to the listener of a protocol.
func socket(t *testing.T, n *node.Node, protocol string) net.Conn {
	t.Helper()
	var overview struct {
		Listeners []struct {
			Node, Protocol string
			Port           int
		}
		Node string
	}
	must(t, json.Unmarshal(n.Ask("GET", "/api/overview", ""), &overview))
	host, _, _ := net.SplitHostPort(n.Addr)
	for _, l := range overview.Listeners {
		if l.Protocol == protocol && l.Node == overview.Node {
			c, err := net.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(l.Port)))
			must(t, err)
			t.Cleanup(func() { _ = c.Close() })
			must(t, c.SetDeadline(time.Now().Add(node.Patience)))
			return c
		}
	}
	t.Fatalf("no listener for %s in %+v", protocol, overview)
	return nil
}

// device logs in over MQTT as ann, with the client ID d1.
func device(t *testing.T, n *node.Node, password string) net.Conn {
	t.Helper()
	c := socket(t, n, "mqtt")
	body := binary.BigEndian.AppendUint16([]byte("\x00\x04MQTT\x04\xc2\x00\x00\x00\x02d1\x00\x03ann"), uint16(len(password)))
	body = append(body, password...)
	_, err := c.Write(append(binary.AppendUvarint([]byte{0x10}, uint64(len(body))), body...))
	must(t, err)
	connack := make([]byte, 4)
	if _, err := io.ReadFull(c, connack); err != nil || connack[3] != 0 {
		t.Fatalf("CONNACK %x, %v", connack, err)
	}
	return c
}

// refused checks a login over HTTP, where a refusal comes without AMQP's delay of three seconds.
func refused(t *testing.T, n *node.Node, user, password string) {
	t.Helper()
	if status, text, _ := call(t, n, "GET", "/whoami", "", basic(user, password)); status != http.StatusUnauthorized || !strings.Contains(text, "Login failed") {
		t.Errorf("%s with %q: %d %s", user, password, status, text)
	}
}
