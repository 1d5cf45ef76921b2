package logins

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

var signingKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, _ := rsa.GenerateKey(rand.Reader, 2048) // the size is valid
	return key
})

// provider is an identity provider over HTTPS, which publishes signingKey with the ID k1.
type provider struct {
	url, caFile string
	fetches     atomic.Int64 // of the keys
}

func newProvider(t *testing.T) *provider {
	p := &provider{caFile: filepath.Join(t.TempDir(), "ca.pem")}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path != "/keys" {
			fmt.Fprintf(w, `{"issuer":"https://%s","jwks_uri":"https://%[1]s/keys"}`, r.Host)
			return
		}
		p.fetches.Add(1)
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"for encryption","use":"enc","alg":"RSA-OAEP","e":"AQAB","n":%q},
			{"kty":"RSA","kid":"k1","use":"sig","alg":"RS256","e":"AQAB","n":%[1]q},
			{"kty":"RSA","kid":"k1","alg":"PS256","e":"AQAB","n":%[1]q}, {"kty":"RSA","kid":"loose","alg":"RSA","x5c":"text","e":"AQAB","n":%[1]q}]}`, base64.RawURLEncoding.EncodeToString(signingKey().N.Bytes()))
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	must.OK(t, os.WriteFile(p.caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	return p
}

// signed returns a token of tom for mq. changes is the inside of a JSON object, in which null removes a claim.
func signed(t *testing.T, method jwt.SigningMethod, key any, kid, changes string) string {
	claims := jwt.MapClaims{"sub": "tom", "aud": "mq", "exp": time.Now().Add(time.Hour).Unix()}
	must.OK(t, json.Unmarshal([]byte("{"+changes+"}"), &claims))
	for name, value := range claims {
		if value == nil {
			delete(claims, name)
		}
	}
	token := jwt.NewWithClaims(method, claims)
	token.Header["kid"] = kid
	text, err := token.SignedString(key)
	must.OK(t, err)
	return text
}

// issued is signed with the provider's key.
func issued(t *testing.T, changes string) string {
	return signed(t, jwt.SigningMethodRS256, signingKey(), "k1", changes)
}

// company has every backend. Each has a user who may use the name "ok" and not the name "secret".
type company struct {
	service        *service
	provider       *provider
	conf, advanced string
	users          map[string]login // by backend
}

func newCompany(t *testing.T) *company {
	directory := newSlapd(t)
	c := &company{service: newService(t), provider: newProvider(t)}
	c.conf = fmt.Sprintf(`auth_backends.1 = internal
auth_backends.2 = oauth2
auth_backends.3 = ldap
auth_backends.4 = http
auth_oauth2.resource_server_id = mq
auth_oauth2.issuer = %s
auth_oauth2.https.peer_verification = verify_none
auth_oauth2.additional_scopes_key = realm.roles
auth_oauth2.preferred_username_claims.1 = email
auth_oauth2.preferred_username_claims.2 = sub
auth_oauth2.scope_aliases.staff = mq.tag:management mq.write:*/amq.*/ok mq.read:*/amq.topic/ok mq.read:*/ok* mq.write:*/ok*
auth_oauth2.scope_aliases.device = mq.configure:*/mqtt-* mq.write:*/mqtt-* mq.read:*/mqtt-*
auth_oauth2.resource_servers.1.id = second
auth_oauth2.resource_servers.1.resource_server_type = broker
auth_ldap.servers.1 = 127.0.0.1
auth_ldap.port = %d
auth_ldap.user_dn_pattern = cn=${username},o=x
auth_ldap.group_lookup_base = o=x
%s`, c.provider.url, directory.port, c.service.conf)
	c.advanced = `[{rabbitmq_auth_backend_ldap, [
		{vhost_access_query, {in_group_nested, "cn=staff,o=x"}},
		{resource_access_query, {'and', [{'not', {match, "${name}", "secret"}},
			{'or', [{'not', {match, "${name}", "^ok-"}}, {equals, "${name}", "ok-stream"}, {'not', {in_group, "cn=${name},o=x"}}]}]}},
		{topic_access_query, {equals, "${routing_key} ${username}", "ok ann"}},
		{tag_queries, [{management, {in_group, "cn=team,o=x"}}, {administrator, {in_group, "cn=missing,o=x"}}]}]}].`
	c.users = map[string]login{"http": {"hal", "s3cret"}, "ldap": {"ann", "s3cret"}, "oauth2": {"any", issued(t, `"scope":"staff device"`)}}
	return c
}

// furnish declares the queues and streams that visits use.
func furnish(t *testing.T, a addresses) {
	c, err := a.amqp(login{"guest", "guest"})
	must.OK(t, err)
	defer c.Close()
	ch := channel(t, c)
	for _, name := range []string{"ok", "secret"} {
		must.OK(t, declare(ch, name))
		_, err := ch.QueueDeclare(name+"-stream", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		must.OK(t, err)
	}
}
