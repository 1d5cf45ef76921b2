package logins

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const tokenConfig = `[{rabbit, [{auth_backends, [rabbit_auth_backend_internal, rabbit_auth_backend_oauth2]}]},
	{rabbitmq_auth_backend_oauth2, [{resource_server_id, <<"mq">>},
		{scope_aliases, #{<<"all">> => [<<"mq.configure:*/*">>, <<"mq.write:*/*">>, <<"mq.read:*/*">>]}},
		{key_config, [{default_key, <<"k.1">>},
			{signing_keys, #{<<"k.1">> => {map, #{<<"alg">> => <<"HS256">>, <<"kty">> => <<"oct">>, <<"k">> => <<"c2hhcmVkLXNlY3JldA">>}}}}]}]}].`

func token(user, scope string, life time.Duration) string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." +
		encode(fmt.Appendf(nil, `{"sub":%q,"aud":"mq","scope":%q,"exp":%d}`, user, scope, time.Now().Add(life).Unix()))
	mac := hmac.New(sha256.New, []byte("shared-secret"))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

func TestOAuth_RightsFollowTheToken(t *testing.T) {
	t.Parallel()
	flags := configured(t, "", tokenConfig)
	nodes := amqpd.StartCluster(t, 2, flags...).Nodes
	n := nodes[0]
	must(t, declare(nodes[0].Channel(), "here"))
	must(t, declare(nodes[1].Channel(), "there"))
	c := connect(t, n, "", token("ann", "all", time.Hour))
	consumer := func(queue string) chan *amqp.Error {
		ch := channel(t, c)
		_, err := ch.Consume(queue, "", true, false, false, false, nil)
		must(t, err)
		return ch.NotifyClose(make(chan *amqp.Error, 1))
	}

	here, there := consumer("here"), consumer("there")
	must(t, c.UpdateSecret(token("ann", "mq.read:*/here", time.Hour), "narrower"))
	wantCode(t, receive(t, there), amqp.AccessRefused)
	if channel(t, c); len(here) > 0 {
		t.Fatal("a consumer that may still read has ended")
	}

	must(t, c.UpdateSecret(token("ann", "all", time.Hour), "wider"))
	there, publisher := consumer("there"), channel(t, c)
	published := publisher.NotifyClose(make(chan *amqp.Error, 1))
	must(t, publisher.Publish("", "here", false, false, amqp.Publishing{}))
	must(t, c.UpdateSecret(token("ann", "all", 5*time.Second), "short"))
	must(t, publisher.Publish("", "here", false, false, amqp.Publishing{}))
	wantCode(t, receive(t, here), amqp.AccessRefused)
	wantCode(t, receive(t, there), amqp.AccessRefused)
	must(t, publisher.Publish("", "here", false, false, amqp.Publishing{}))
	wantCode(t, receive(t, published), amqp.AccessRefused)

	must(t, c.UpdateSecret(token("ann", "all", time.Hour), "after the expiry"))
	must(t, declare(channel(t, c), "again"))
	wantCode(t, c.UpdateSecret(token("bob", "all", time.Hour), "another user"), amqp.NotAllowed)
	_, err := dial(t, n, "", token("ann", "all", -time.Hour))
	wantCode(t, err, amqp.AccessRefused)

	for scope, want := range map[string]int{"mq.tag:administrator": http.StatusCreated, "mq.tag:management": http.StatusUnauthorized} {
		status, text, _ := call(t, n, "PUT", "/vhosts/new", "", func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token("ann", scope, time.Hour)) })
		if status != want {
			t.Errorf("%s: %d %s", scope, status, text)
		}
	}
	header, _, _ := strings.Cut(token("", "", 0), ".")
	keepsSecret(t, n, flags, header)
	keepsSecret(t, n, flags, "c2hhcmVkLXNlY3JldA")
}

func TestOAuth_ExpiryClosesMQTTAndSTOMP(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, append(configured(t, "", tokenConfig), "--mqtt-listen", "127.0.0.1:0", "--stomp-listen", "127.0.0.1:0")...)
	stomp := socket(t, n, "stomp")
	short := token("ann", "all", 6*time.Second)
	fmt.Fprintf(stomp, "CONNECT\naccept-version:1.2\nlogin:ann\npasscode:%s\n\n\x00", short)
	_, err := io.ReadAll(device(t, n, short))
	must(t, err)
	if frames, err := io.ReadAll(stomp); err != nil || !strings.HasPrefix(string(frames), "CONNECTED") || !strings.Contains(string(frames), "expired") {
		t.Errorf("STOMP: %q, %v", frames, err)
	}
}
