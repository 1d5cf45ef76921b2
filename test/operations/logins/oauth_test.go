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

	"github.com/golang-jwt/jwt/v5"
	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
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
	must.OK(t, declare(nodes[0].Channel(), "here"))
	must.OK(t, declare(nodes[1].Channel(), "there"))
	c := connect(t, n, "", token("ann", "all", time.Hour))
	consumer := func(queue string) chan *amqp.Error {
		ch := channel(t, c)
		_, err := ch.Consume(queue, "", true, false, false, false, nil)
		must.OK(t, err)
		return ch.NotifyClose(make(chan *amqp.Error, 1))
	}

	here, there := consumer("here"), consumer("there")
	must.OK(t, c.UpdateSecret(token("ann", "mq.read:*/here", time.Hour), "narrower"))
	wantCode(t, receive(t, there), amqp.AccessRefused)
	if channel(t, c); len(here) > 0 {
		t.Fatal("a consumer that may still read has ended")
	}

	must.OK(t, c.UpdateSecret(token("ann", "all", time.Hour), "wider"))
	there, replies, publisher := consumer("there"), consumer("amq.rabbitmq.reply-to"), channel(t, c)
	published := publisher.NotifyClose(make(chan *amqp.Error, 1))
	must.OK(t, publisher.Publish("", "here", false, false, amqp.Publishing{}))
	end := time.Unix(time.Now().Unix()+5, 0)
	must.OK(t, c.UpdateSecret(token("ann", "all", time.Until(end)+time.Millisecond), "short"))
	must.OK(t, publisher.Publish("", "here", false, false, amqp.Publishing{}))
	wantCode(t, receive(t, here), amqp.AccessRefused)
	wantCode(t, receive(t, there), amqp.AccessRefused)
	wantCode(t, receive(t, replies), amqp.AccessRefused)
	t.Logf("the consumers ended %v after the expiry", time.Since(end))
	must.OK(t, publisher.Publish("", "here", false, false, amqp.Publishing{}))
	wantCode(t, receive(t, published), amqp.AccessRefused)

	must.OK(t, c.UpdateSecret(token("ann", "all", time.Hour), "after the expiry"))
	must.OK(t, declare(channel(t, c), "again"))
	wantCode(t, c.UpdateSecret(token("bob", "all", time.Hour), "another user"), amqp.NotAllowed)
	refused(t, n, "", token("ann", "all", -time.Hour))

	for scope, want := range map[string]int{"mq.tag:administrator": http.StatusCreated, "mq.tag:management": http.StatusUnauthorized} {
		status, text, _ := api(n).call(t, "PUT", "/vhosts/new", "", bearer(token("ann", scope, time.Hour)))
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
	a := addressesOf(t, n)
	stomp := a.dial(t, "stomp")
	short := token("ann", "all", 6*time.Second)
	fmt.Fprintf(stomp, "CONNECT\naccept-version:1.2\nlogin:ann\npasscode:%s\n\n\x00", short)
	mqtt := a.dial(t, "mqtt")
	device{Conn: mqtt}.send(0x10, "MQTT", uint8(5), uint8(0xc2), uint16(0), uint8(0), "d1", "ann", short)
	packets, err := io.ReadAll(mqtt)
	must.OK(t, err)
	const maximumConnectTime = 0xa0
	if disconnect := packets[2+packets[1]:]; len(disconnect) < 3 || disconnect[0] != 0xe0 || disconnect[2] != maximumConnectTime {
		t.Errorf("MQTT: %x", packets)
	}
	if frames, err := io.ReadAll(stomp); err != nil || !strings.HasPrefix(string(frames), "CONNECTED") || !strings.Contains(string(frames), "expired") {
		t.Errorf("STOMP: %q, %v", frames, err)
	}
}

// Each resource server trusts only its own provider, whose certificate is verified.
func TestOAuth_ProvidersAndLongTokens(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	n := amqpd.Start(t, append(configured(t, fmt.Sprintf(`auth_backends.1 = internal
auth_backends.2 = oauth2
auth_oauth2.scope_prefix = mq.
auth_oauth2.resource_servers.mq.oauth_provider_id = trusted
auth_oauth2.resource_servers.other.oauth_provider_id = untrusted
auth_oauth2.oauth_providers.trusted.issuer = %s
auth_oauth2.oauth_providers.trusted.https.cacertfile = %s
auth_oauth2.oauth_providers.untrusted.jwks_uri = %[1]s/keys
prometheus.authentication.enabled = true
`, p.url, p.caFile), ""), everyListener...)...)
	a := addressesOf(t, n)
	const scope = `"scope":"mq.tag:monitoring mq.configure:*/* mq.write:*/*/* mq.read:*/*/*"`
	if whoami(t, a, bearer(issued(t, scope))) == "" || whoami(t, a, bearer(issued(t, scope+`,"aud":"other"`))) != "" {
		t.Error("the wrong provider is trusted")
	}
	n.AwaitLog("unknown authority")
	for _, kid := range []string{"k1", "loose"} {
		if whoami(t, a, bearer(signed(t, jwt.SigningMethodPS256, signingKey(), kid, scope))) == "" {
			t.Errorf("the key %s is not taken for PS256", kid)
		}
	}

	began := time.Now()
	for i := range 20 {
		refused(t, n, "", signed(t, jwt.SigningMethodRS256, signingKey(), fmt.Sprint("unknown", i), scope))
	}
	if fetches := p.fetches.Load(); fetches > 2+int64(time.Since(began)/(10*time.Second)) {
		t.Errorf("%d fetches of the keys in %v", fetches, time.Since(began))
	}

	furnish(t, a)
	long := login{"guest", issued(t, scope+`,"groups":"`+strings.Repeat("g", 11_000)+`"`)}
	for protocol, visit := range visits {
		if err := visit(t, a, long, "ok"); err != nil {
			t.Errorf("a token of %d bytes over %s: %v", len(long.password), protocol, err)
		}
	}

	for token, allowed := range map[string]bool{issued(t, scope): true, issued(t, `"scope":"mq.tag:management"`): false} {
		r, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+n.Metrics+"/metrics", nil)
		must.OK(t, err)
		if bearer(token)(r); refusedRequest(r) == allowed {
			t.Errorf("the metrics for a token that should give %v", allowed)
		}
	}
}

func TestOAuth_OnlyNamesTheUser(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	n := amqpd.Start(t, configured(t, fmt.Sprintf(`auth_backends.1.authn = oauth2
auth_backends.1.authz = internal
auth_oauth2.resource_server_id = mq
auth_oauth2.jwks_uri = %s/keys
auth_oauth2.https.cacertfile = %s
`, p.url, p.caFile), "")...)
	must.OK(t, declare(channel(t, connect(t, n, "", issued(t, `"sub":"guest"`))), "q"))
	refused(t, n, "guest", issued(t, `"scope":"mq.tag:administrator"`))
	refused(t, n, "guest", "guest")
}
