package console

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// provider starts an identity provider on another site, which logs everybody in as ann with scope.
func provider(t *testing.T, scope *atomic.Value) (issuer string) {
	encode := base64.RawURLEncoding.EncodeToString
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch challenge := sha256.Sum256([]byte(r.FormValue("code_verifier"))); {
		case r.URL.Path == "/authorize": // the code is the challenge
			back := url.Values{"state": {r.FormValue("state")}, "code": {r.FormValue("code_challenge")}}
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+back.Encode(), http.StatusFound)
		case r.URL.Path != "/token":
			fmt.Fprintf(w, `{"authorization_endpoint":"http://%s/authorize","token_endpoint":"http://%[1]s/token"}`, r.Host)
		case r.FormValue("code") != encode(challenge[:]) || r.FormValue("client_id") != "console":
			w.WriteHeader(http.StatusBadRequest)
		default:
			signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"ann","aud":"mq","scope":%q}`, scope.Load()))
			mac := hmac.New(sha256.New, []byte("key"))
			mac.Write([]byte(signed))
			fmt.Fprintf(w, `{"access_token":"%s.%s"}`, signed, encode(mac.Sum(nil)))
		}
	}))
	t.Cleanup(server.Close)
	return strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
}

func TestLoginAtProvider(t *testing.T) {
	var scope atomic.Value
	scope.Store("mq.read:*/*")
	issuer := provider(t, &scope)
	n := start(t, "--auth-backends", "internal,oauth2", "--http-oauth", `{"enabled":true,"client_id":"console"}`, "--auth-oauth2",
		fmt.Sprintf(`{"resource_server_id":"mq","issuer":%q,"signing_keys.default":%q}`, issuer, `{"kty":"oct","k":"a2V5"}`))
	n.queue("deep")
	p := n.open()
	p.provider = issuer + "/authorize?"
	var ignored string
	p.eval("location.hash = "+text(address("queues", "/", "deep")), &ignored)
	p.press("Use single sign-on")
	p.says("This user may not use the console")
	scope.Store("mq.read:*/* mq.tag:management")
	p.press("Use single sign-on")
	p.is("deep")
	p.reload()
	p.is("deep")
	p.expect("401") // for requests that are under way at the logout
	p.press("Log out")
	p.says("Use single sign-on")
}
