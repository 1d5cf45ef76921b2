package logins

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/test/internal/must"
)

// The nodes take turns to renew a session, with refresh tokens that work once, until the provider refuses.
func TestSignOn_RenewsThroughAnyNode(t *testing.T) {
	t.Parallel()
	const last = 5
	var issued atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch n := issued.Load(); {
		case r.URL.Path == "/login":
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?code=c&state="+r.FormValue("state"), http.StatusFound)
		case r.FormValue("client_id") != "second", n == last, n > 0 && r.FormValue("refresh_token") != fmt.Sprint(n):
			http.Error(w, `{"error":"invalid_grant","error_description":"no more"}`, http.StatusBadRequest)
		default:
			fmt.Fprintf(w, `{"access_token":%q,"refresh_token":"%d"}`, token("ann", "mq.tag:management", 3*time.Second), issued.Add(1))
		}
	}))
	defer provider.Close()
	nodes := amqpd.StartCluster(t, 2, configured(t, fmt.Sprintf(`auth_oauth2.authorization_endpoint = %s/login
auth_oauth2.token_endpoint = %[1]s/token
management.oauth_enabled = true
management.oauth_resource_servers.a.oauth_client_id = first
management.oauth_resource_servers.b.oauth_client_id = hidden
management.oauth_resource_servers.b.disabled = true
management.oauth_resource_servers.mq.oauth_client_id = second
`, provider.URL), tokenConfig)...).Nodes
	jar, err := cookiejar.New(nil)
	must.OK(t, err)
	console := &url.URL{Scheme: "http", Host: nodes[0].HTTP}
	response, err := (&http.Client{Jar: jar}).Get(console.String() + "/api/login/oauth?choice=1&console=" + console.String())
	must.OK(t, err)
	must.OK(t, response.Body.Close())
	loggedIn := func() bool {
		status, _, _ := api(nodes[issued.Load()%2]).call(t, "GET", "/whoami", "", func(r *http.Request) {
			for _, c := range jar.Cookies(console) {
				r.AddCookie(c)
			}
		})
		return status == http.StatusOK
	}
	must.Eventually(t, "the session ends", func() bool { return !loggedIn() })
	if n := issued.Load(); n != last {
		t.Errorf("the session ended after %d tokens, want %d", n, last)
	}
	nodes[last%2].AwaitLog("invalid_grant (no more)")
}

func TestMQTT_NamesAndPasswords(t *testing.T) {
	t.Parallel()
	s := newService(t)
	flags := configured(t, "auth_backends.1 = internal\nauth_backends.2 = http\n"+s.conf, "[{rabbitmq_mqtt, [{ignore_colons_in_username, true}]}].")
	n := amqpd.Start(t, append(flags, "--mqtt-listen", "127.0.0.1:0")...)
	n.Ask("PUT", "/api/users/02:aa", `{"password":"p","tags":""}`)
	n.Ask("PUT", "/api/permissions/%2F/02:aa", `{"configure":".*","write":".*","read":".*"}`)
	a := addressesOf(t, n)
	_, err := a.device(t, "mqtt", login{"02:aa", "p"})
	must.OK(t, err)
	if _, err := a.device(t, "mqtt", login{"hal", ""}); err == nil || len(s.taken()) > 0 {
		t.Errorf("an empty password gives %v, or reaches the service", err)
	}
}
