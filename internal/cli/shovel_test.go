package cli_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const signingSecret = "whsec_aHVzaGh1c2hodXNoaHVzaGh1c2hodXNoaHVzaA=="

// startWithEndpoint starts a node that may post to an endpoint, which passes on the headers of each request.
func startWithEndpoint(t *testing.T) (n *testNode, url string, requests chan http.Header) {
	requests = make(chan http.Header, 10)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { requests <- r.Header }))
	t.Cleanup(endpoint.Close)
	return startNode(t, "shovel-http-allow", endpoint.Listener.Addr().String()), endpoint.URL, requests
}

func hasNoSecret(t *testing.T, results ...result) {
	t.Helper()
	for _, r := range results {
		if text := r.out + r.errOut; strings.Contains(text, "hush") || strings.Contains(text, signingSecret) {
			t.Errorf("a secret is in:\n%s", text)
		}
	}
}

func TestShovel_BetweenQueues(t *testing.T) {
	n := startNode(t)
	contains(t, n.ok("shovel", "add", "move", "in", "out").out, "Added", "It is running")
	contains(t, n.ok("shovel", "add", "move", "in", "out").out, "exists already")
	n.fails("differs in dest-queue; add --replace", "shovel", "add", "move", "in", "other")
	for range 2 {
		contains(t, n.ok("shovel", "pause", "move", "--json").out, `"state": "paused"`)
	}
	contains(t, n.ok("shovel", "add", "move", "in", "other", "--replace").out, "Replaced", "It is paused")
	n.ok("publish", "in", "hello")
	contains(t, n.ok("shovel", "list").out, "move paused in in virtual host / other in virtual host /")
	contains(t, n.ok("shovel", "resume", "move").out, "It is running")
	contains(t, n.ok("consume", "other", "--count", "1").out, "hello")
	n.ok("shovel", "delete", "move", "--dry-run")
	for _, verb := range []string{"pause", "resume", "delete"} {
		n.fails(`did you mean "move"?`, "shovel", verb, "movee")
	}
	n.ok("shovel", "delete", "move")
	contains(t, n.ok("shovel", "list").errOut, "no shovels")
}

func TestShovel_NamesAQueueThatDoesNotExist(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	for _, c := range []struct{ source, to, missing string }{
		{"ordrs", "orders", "ordrs"},
		{"orders", "eu/orders", "eu/orders"},
	} {
		r := n.ok("shovel", "add", "s", c.source, c.to, "--dry-run")
		text := r.out + r.errOut
		contains(t, text, "The queue “"+c.missing+"” does not exist yet")
		if strings.Count(text, "does not exist") != 1 {
			t.Errorf("only one queue is missing, but the plan is:\n%s", text)
		}
	}
}

func TestShovel_AsksBeforeALoss(t *testing.T) {
	n := startNode(t)
	n.ok("shovel", "add", "far", "amq.fanout", "out", "--from-exchange", "--from-uri", "amqp://guest:guest@"+n.Addr("amqp"))
	n.ok("shovel", "pause", "far")
	n.fails("will be deleted with the shovel", "shovel", "delete", "far")
	n.fails("will leave its queue", "shovel", "add", "far", "amq.fanout", "out", "--from-exchange", "--from-uri", "amqp://guest:guest@127.0.0.1:1", "--replace")

	n.api("PUT", "/api/users/narrow", map[string]string{"password": "secret", "tags": ""}, nil)
	n.api("PUT", "/api/permissions/%2F/narrow", map[string]string{"configure": `^amq\.gen`, "write": `^amq\.gen`, "read": ".*"}, nil)
	n.ok("shovel", "add", "narrow", "amq.fanout", "out", "--from-exchange", "--from-uri", "amqp://narrow:secret@"+n.Addr("amqp"))
	n.fails("misses what is published while it is paused", "shovel", "pause", "narrow")

	n.ok("shovel", "add", "near", "amq.direct", "out", "--from-exchange", "src-exchange-key=404")
	n.ok("shovel", "pause", "near")
	n.ok("publish", "--exchange", "amq.direct", "404", "hello")
	n.fails("has not yet moved 1 message", "shovel", "delete", "near")
	n.ok("shovel", "delete", "near", "--yes")
}

func TestShovel_ToAnEndpointPrintsNoSecret(t *testing.T) {
	n, url, requests := startWithEndpoint(t)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(signingSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TOKEN", "hush")
	add := func(more ...string) []string {
		return append([]string{"shovel", "add", "hook", "in", url + "/in?key=${TOKEN}", "--header", "Authorization: Bearer ${TOKEN}", "--signing-secret", "@" + file}, more...)
	}
	hasNoSecret(t,
		n.ok(add("--dry-run", "--json")...), n.ok(add("--json")...), n.ok(add()...),
		n.fails("has no dead-letter exchange", add("--dead-letter-on", "422", "--replace")...),
		n.fails(`single status codes, such as 400,404,422, and not "4xx"`, add("--dead-letter-on", "4xx", "--replace")...),
		n.fails("the shovel is invalid: dest-concurrency", add("--concurrency", "0", "--replace")...),
		n.fails("UNSET is empty or not set", add("--header", "X-Key: ${UNSET}")...),
		n.fails("'Name: value'", add("--header", "Bearer hush")...),
		n.fails("--to-exchange does not suit", add("--to-exchange")...),
		n.fails("--to-uri", "shovel", "add", "s", "in", "amqp://app:hush@"+n.Addr("amqp")))
	n.ok("publish", "in", "hello")
	if h := <-requests; h.Get("Authorization") != "Bearer hush" || h.Get("Webhook-Signature") == "" {
		t.Errorf("the request has the headers %v", h)
	}
	hasNoSecret(t, n.ok("shovel", "list"), n.ok("shovel", "list", "--json"))
}

func TestApply_HTTPShovel(t *testing.T) {
	n, url, requests := startWithEndpoint(t)
	file := filepath.Join(t.TempDir(), "hooks.yaml")
	err := os.WriteFile(file, []byte(`
queues:
  - name: in
parameters:
  - component: shovel
    name: hook
    value:
      src-uri: amqp://?own_vhost=true
      src-queue: in
      dest-uri: `+url+`/in?key=${TOKEN}
      dest-concurrency: "4"
      dest-headers: {Authorization: "Bearer ${TOKEN}", X-Version: 2}
      dest-signing-secret: ${SECRET}
      dest-dead-letter-on: [422, "400"]
`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TOKEN", "hush")
	t.Setenv("SECRET", signingSecret)
	plan := n.ok("apply", file, "--name=hooks", "--dry-run")
	contains(t, plan.out+plan.errOut, "has no dead-letter exchange")
	if strings.Contains(plan.out+plan.errOut, "does not exist") {
		t.Errorf("the plan misses the queue that the file declares:\n%s%s", plan.out, plan.errOut)
	}
	hasNoSecret(t, plan, n.ok("apply", file, "--name=hooks", "--dry-run", "--json"))
	hasNoSecret(t, n.ok("apply", file, "--name=hooks", "--yes", "--json"), n.ok("export"))
	n.ok("apply", file, "--name=hooks", "--check")
	n.ok("publish", "in", "hello")
	if h := <-requests; h.Get("Authorization") != "Bearer hush" || h.Get("X-Version") != "2" {
		t.Errorf("the request has the headers %v", h)
	}
	contains(t, n.ok("shovel", "list").out, "in in virtual host / "+url)
	t.Setenv("TOKEN", "hush-2")
	hasNoSecret(t, n.ok("apply", file, "--name=hooks", "--dry-run"), n.ok("apply", file, "--name=hooks", "--dry-run", "--json"))
	if n.run("", "apply", file, "--name=hooks", "--check").code != 1 {
		t.Error("another token is no drift")
	}
}

func TestShovel_RotatesItsSecretAndTakesNoneToAnotherHost(t *testing.T) {
	n, url, requests := startWithEndpoint(t)
	t.Setenv("OLD", signingSecret)
	t.Setenv("NEW", "whsec_"+strings.Repeat("n", 32))
	rotate := []string{"shovel", "add", "hook", "in", url, "--header", "X-Key: hush"}
	hasNoSecret(t, n.ok(append(rotate, "--signing-secret", "${NEW}", "--signing-secret", "${OLD}")...), n.ok("export"))
	contains(t, n.ok(append(rotate, `dest-signing-secret=["${NEW}","${OLD}"]`)...).out, "exists already, with this definition")
	n.ok("publish", "in", "hello")
	if got := (<-requests).Get("Webhook-Signature"); strings.Count(got, "v1,") != 2 {
		t.Errorf("the signatures are %q", got)
	}

	// In a file, a mask stands for the stored secret, but only beside the stored URL.
	apply := func(to, keys string) []string {
		file := filepath.Join(t.TempDir(), "hooks.yaml")
		text := `parameters: [{component: shovel, name: hook, value: {src-uri: "amqp://?own_vhost=true", src-queue: in, dest-uri: "` + to + `", ` + keys + `}}]`
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return []string{"apply", file, "--name=hooks", "--dry-run"}
	}
	elsewhere := strings.Replace(url, "127.0.0.1", "localhost", 1)
	for _, keys := range []string{`dest-signing-secret: "********"`, `dest-headers: {X-Key: "********"}`} {
		hasNoSecret(t, n.ok(apply(url, keys)...), n.fails("the broker has no password", apply(elsewhere, keys)...))
	}
	hasNoSecret(t, n.ok(apply(url, `dest-signing-secret: ["${OLD}", "${NEW}"]`)...))

	n.ok("shovel", "add", "hook", "in", url+"/other", "--replace")
	if all := n.definitions(); strings.Contains(all, "hush") || strings.Contains(all, "whsec_") {
		t.Errorf("--replace has kept a secret: %s", all)
	}
}

func TestShovel_OneThatHasDeletedItselfIsNotCalledStarting(t *testing.T) {
	n := startNode(t)
	node, answers := silentProxy(n.Addr("http")), make(chan string, 1)
	answers <- `[{"name": "once", "state": "starting"}]`
	close(answers)
	remote := n.through(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/api/shovels/") {
			node.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, cmp.Or(<-answers, "[]"))
	}))
	if out := remote.ok("shovel", "add", "once", "from", "to", "src-delete-after=queue-length").out; strings.Contains(out, "It is") {
		t.Errorf("the command has printed %q", out)
	}
}

func TestShovel_TakesNoAddressForAQueue(t *testing.T) {
	n := startNode(t)
	for _, to := range []string{
		"localhost:8080/hush", "127.0.0.1/hush", "[::1]:8080", "hooks:8080", "example.invalid/hush", "hooks.example.com", "http:/hooks/hush", "//hooks/hush",
	} {
		hasNoSecret(t, n.fails("TO looks like a URL", "shovel", "add", "s", "in", to, "--dry-run"))
	}
	hasNoSecret(t, n.fails("--from-uri", "shovel", "add", "s", "amqp://app:hush@far.invalid/in", "out", "--dry-run"))
	n.fails("nothing has replaced", "shovel", "add", "s", "in", "$HOOK_URL", "--dry-run")
	n.ok("queue", "declare", "jobs:2027")
	for _, to := range []string{"jobs:2027", "orders.failed", "jobs:1", "eu/orders"} {
		n.ok("shovel", "add", "s", "in", to, "--dry-run")
	}
}

func TestShovel_ResolvesFilesAndVariablesOrRefusesThem(t *testing.T) {
	n, url, requests := startWithEndpoint(t)
	save := func(content string) string {
		file := filepath.Join(t.TempDir(), "saved")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return "@" + file
	}
	t.Setenv("TOKEN", "hush")
	add := func(more ...string) []string {
		return append([]string{"shovel", "add", "hook", "in", url, "--replace"}, more...)
	}
	for _, value := range []string{"Bearer $TOKEN", "%TOKEN%", "Bearer {{ token }}", "Bearer $(cat token.txt)"} {
		n.fails("nothing has replaced", add("--header", "Authorization: "+value)...)
	}
	n.fails("no such file", add("--header", "Authorization: @missing.txt")...)

	const utf16 = "\xff\xfeh\x00u\x00s\x00h\x00\r\x00\n\x00"
	secret := save("\ufeff" + signingSecret + "\r\n")
	n.ok(add("--signing-secret", secret, "--header", "Authorization: Bearer "+save(utf16), "--header", "X-A: "+save("hush\n"),
		"--header", save("\ufeff# two headers\r\nX-B: hush\r\n\r\nX-C: ${TOKEN}\r\n"))...)
	n.ok("publish", "in", "hello")
	h := <-requests
	if got := h.Get("Authorization") + h.Get("X-A") + h.Get("X-B") + h.Get("X-C"); got != "Bearer hushhushhushhush" || h.Get("Webhook-Signature") == "" {
		t.Errorf("the request has the headers %v", h)
	}
	asKeys := add("dest-signing-secret="+secret, `dest-headers={"Authorization":"Bearer ${TOKEN}","X-A":"hush","X-B":"hush","X-C":"hush"}`)
	contains(t, n.ok(asKeys...).out, "exists already, with this definition")
}

func TestShovel_TakesDurationsWithTheirUnits(t *testing.T) {
	n := startNode(t)
	n.ok("shovel", "add", "typed", "in", "out", "reconnect-delay=1m30s", "src-delete-after-duration=1d")
	n.fails("a number of seconds", "shovel", "add", "typed", "in", "out", "reconnect-delay=soon")
	n.applies(`parameters: [{component: shovel, name: applied, value:
  {src-uri: "amqp://", src-queue: in, dest-uri: "amqp://", dest-queue: out, reconnect-delay: 2m, src-delete-after-duration: 2h}}]`, "links")
	contains(t, n.definitions(), `"reconnect-delay":90`, `"src-delete-after-duration":86400`, `"reconnect-delay":120`, `"src-delete-after-duration":7200`)
}
