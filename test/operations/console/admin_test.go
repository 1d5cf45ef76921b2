package console

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"

	"amqpd/test/internal/must"
)

// policy is a policy as the API returns it.
type policy struct {
	Pattern    string
	Priority   int
	ApplyTo    string `json:"apply-to"`
	Definition map[string]any
}

func TestMirroringPolicy(t *testing.T) {
	n := start(t)
	n.queue("mirrored.a")
	n.must(http.MethodPut, "/policies/%2F/above", map[string]any{"pattern": "^mirrored", "definition": map[string]any{"max-length": 5}, "priority": 7, "apply-to": "queues"})
	p := n.asGuest()
	p.press("Policies")
	for _, choice := range []string{"none", "these nodes"} {
		p.press(choice)
	}
	p.fill("Name", "copies")
	p.fill("Pattern", "^mirrored")
	p.fill("Apply to", "Queues")
	p.fill("Priority", "3")
	p.press("all nodes")
	p.says("Shadowed by “above”")
	p.fill("Priority", "9")
	p.says("more are added when nodes join")
	p.press("exactly N nodes")
	p.fill("Replicas", "2")
	p.says("the missing replicas are added when nodes join")
	p.says("1 object will change")
	p.press("Save policy")
	p.says("Policy “copies” saved")
	var got policy
	n.api(http.MethodGet, "/policies/%2F/copies", nil, &got)
	if got.Pattern != "^mirrored" || got.Priority != 9 || got.ApplyTo != "queues" || got.Definition["ha-mode"] != "exactly" || got.Definition["ha-params"] != 2.0 {
		t.Fatalf("the policy is %+v", got)
	}
	p.press("copies") // the name in the list opens the edit form
	p.says("Edit policy “copies”")
	p.press("all nodes")
	p.press("Save policy")
	must.Eventually(t, "the change", func() bool {
		var got policy
		n.api(http.MethodGet, "/policies/%2F/copies", nil, &got)
		return got.Definition["ha-mode"] == "all" && got.Definition["ha-params"] == nil && got.Priority == 9
	})
	p.press("Delete copies")
	p.press("Delete policy")
	n.gone("/policies/%2F/copies")
}

// Before a policy is saved, the form shows which objects it will lose, and to which policy.
func TestPolicyPreview(t *testing.T) {
	n := start(t)
	for _, queue := range []string{"one", "two", "three"} {
		n.queue(queue)
	}
	n.must(http.MethodPut, "/policies/%2F/edited", map[string]any{"pattern": "^t", "definition": map[string]any{"max-length": 5}, "priority": 5})
	n.must(http.MethodPut, "/policies/%2F/below", map[string]any{"pattern": "^three", "definition": map[string]any{"max-length": 9}, "priority": 2})
	p := n.asGuest()
	p.follow(address("policies") + "?vhost=%2F&edit=edited")
	p.says("2 objects match now: 2 queues.")
	p.fill("Pattern", "^(one|two)$")
	p.says("1 object will change")
	p.says("1 object will no longer have it")
	p.says("now by edited then by below")
	p.says("5 → 9")
	p.fill("Pattern", "^t")
	p.fill("Priority", "1")
	p.says("1 object will no longer have it")
	p.fill("Apply to", "Exchanges")
	p.says("2 objects will no longer have it")
	p.says("then no policy")
}

func TestUserLife(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.press("Users")
	p.fill("Username", "nina")
	p.fill("Password", "secret")
	p.fill("Password again", "secre")
	p.says("The passwords differ")
	p.fill("Password again", "secret")
	p.fill("Tags", "monitoring")
	p.press("Add user")
	p.press("nina")
	p.says("This user has no permissions")
	p.fill("Write regexp", "^a")
	p.press("Set permission")
	p.says("Permission set")
	var got struct{ Configure, Write, Read string }
	n.api(http.MethodGet, "/permissions/%2F/nina", nil, &got)
	if got.Configure != ".*" || got.Write != "^a" || got.Read != ".*" {
		t.Fatalf("the permission is %+v", got)
	}
	p.press("Clear the permissions of nina in /")
	p.says("what “nina” may do")
	p.press("Clear")
	n.gone("/permissions/%2F/nina")
	p.closesDialog()
	p.press("Delete user")
	p.says("What will be removed")
	p.press("Delete user")
	p.is("Users")
	n.gone("/users/nina")
}

func TestVhostLife(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.visit("vhosts")
	p.fill("Name", "shop/eu")
	p.fill("Description", "what is sold in Europe")
	p.press("Add virtual host")
	p.says("Virtual host “shop/eu” created")
	p.press("shop/eu")
	p.is("shop/eu")
	p.says("what is sold in Europe")

	p.visit("limits")
	p.fill("Virtual host", "shop/eu")
	p.press("Set limit")
	var limits []struct{ Value map[string]int }
	p.until("the field for the value to be asked for", "document.activeElement?.matches(':invalid')")
	p.fill("Value", "1")
	p.fill("Limit", "Queues")
	p.press("Set limit")
	p.says("Limit set")
	if n.api(http.MethodGet, at("vhost-limits", "shop/eu"), nil, &limits); len(limits) != 1 || limits[0].Value["max-queues"] != 1 {
		t.Fatalf("the limits are %v", limits)
	}
	n.must(http.MethodPut, at("queues", "shop/eu", "first"), map[string]any{})
	p.expect("status of 400")
	p.visit("queues")
	p.press("Add a queue")
	p.fill("Virtual host", "shop/eu")
	p.fill("Name", "second")
	p.press("Add queue")
	p.says("The virtual host is at its limit")
	p.press("Close dialog")
	p.visit("limits")
	p.press("Clear max-queues of shop/eu")
	p.says("it becomes unlimited")
	p.press("Clear")
	must.Eventually(t, "the limit to go", func() bool {
		n.api(http.MethodGet, at("vhost-limits", "shop/eu"), nil, &limits)
		return len(limits) == 0 || limits[0].Value["max-queues"] == 0
	})

	p.visit("vhosts", "shop/eu")
	p.press("Protect")
	const deleteIsDisabled = "!!document.querySelector('.btn.danger:disabled')"
	p.until("the button to be disabled", deleteIsDisabled)
	p.press("Remove protection")
	p.until("the button to be enabled", "!"+deleteIsDisabled)
	p.press("Delete virtual host")
	p.says("Type “shop/eu” to confirm")
	p.fill("Type “shop/eu” to confirm", "shop/eu")
	p.press("Delete virtual host")
	p.is("Virtual hosts")
	n.gone(at("vhosts", "shop/eu"))
}

// The overview reports a virtual host that is not running, with advice.
func TestVhostDown(t *testing.T) {
	p := start(t).asGuest()
	p.eval(`(() => {
		const real = window.fetch;
		window.fetch = async (url, options) => {
			const answer = await real(url, options);
			return String(url).includes('cluster_state') ? new Response((await answer.text()).replaceAll('"running"', '"stopped"')) : answer;
		};
		return true;
	})()`, new(bool))
	p.eval(askAgain, new(bool))
	p.says("The virtual host “/” is not running on")
	p.press("on its page")
	p.is("/")
}

// Importing a downloaded export restores the deleted objects.
func TestDefinitions(t *testing.T) {
	n := start(t)
	const exact = 1<<53 + 1 // too large for a JavaScript number
	n.must(http.MethodPut, "/queues/%2F/kept", map[string]any{"durable": true, "arguments": map[string]any{"x-number": exact}})
	p := n.asGuest()
	dir := t.TempDir()
	p.downloadsTo(dir)
	p.visit("definitions")
	p.fill("File name", "all.json")
	p.press("Download broker definitions")
	file := filepath.Join(dir, "all.json")
	var content []byte
	must.Eventually(t, "the download", func() bool {
		content, _ = os.ReadFile(file)
		return json.Valid(content)
	})
	p.says("Importing this file into RabbitMQ locks out guest")

	n.must(http.MethodDelete, "/queues/%2F/kept", nil)
	broken := filepath.Join(dir, "broken.json")
	if err := os.WriteFile(broken, []byte(`{"queues": [`), 0o600); err != nil {
		t.Fatal(err)
	}
	p.upload("File", broken)
	p.says("This file is not JSON")
	byHand := filepath.Join(dir, "by-hand.json")
	if err := os.WriteFile(byHand, []byte("{\"vhosts\": [{\"name\": \"by hand\"},] // ours\n}"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.upload("File", byHand)
	p.says("trailing commas")
	p.press("Upload broker definitions")
	p.says("The node reports an error")
	p.press("Upload broker definitions")
	p.says("Definitions imported")
	if status := n.api(http.MethodGet, "/vhosts/by%20hand", nil, nil); status != http.StatusOK {
		t.Fatalf("what was written by hand is not there: %d", status)
	}
	p.upload("File", file)
	p.says("1 queue")
	p.press("Upload broker definitions")
	p.says("Import “all.json”?")
	p.press("Upload broker definitions")
	var got struct{ Arguments map[string]int64 }
	must.Eventually(t, "the queue to be back", func() bool { // the previous file's toast may still be showing
		return n.api(http.MethodGet, "/queues/%2F/kept", nil, &got) == http.StatusOK
	})
	if got.Arguments["x-number"] != exact {
		t.Fatalf("the queue is not as it was: %v", got.Arguments)
	}
}

func TestDefinitions_PlanNamesWhatIsDiscarded(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true})
	for range 2 {
		n.must(http.MethodPost, "/exchanges/%2F/amq.default/publish",
			map[string]any{"routing_key": "orders", "payload": "m", "payload_encoding": "string", "properties": map[string]any{}})
	}
	file := filepath.Join(t.TempDir(), "limit.json")
	err := os.WriteFile(file, []byte(`{"policies": [{"vhost": "/", "name": "cap", "pattern": "", "definition": {"max-length": 1}}]}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	p := n.asGuest()
	p.visit("definitions")
	p.upload("File", file)
	p.says("1 policy")
	p.press("Upload broker definitions")
	p.says("Adds 1 policy")
	p.says("orders will drop 1 message at once, because max-length will be 1.")
	p.fill("Type “discard” to confirm", "discard")
	p.press("Upload broker definitions")
	p.says("Definitions imported")
}

func TestDefinitions_NamesAUserWhoCannotLogIn(t *testing.T) {
	n := start(t)
	file := filepath.Join(t.TempDir(), "users.json")
	must.OK(t, os.WriteFile(file, []byte(`{"users": [{"name": "odd", "password_hash": "AAAA", "hashing_algorithm": "bcrypt", "tags": []}]}`), 0o600))
	p := n.asGuest()
	p.visit("definitions")
	p.upload("File", file)
	p.says("1 user")
	p.press("Upload broker definitions")
	p.says("1 user cannot log in")
	p.fits("import-unusable-hash", "")
	p.press("Upload broker definitions")
	p.says("Definitions imported")
	p.visit("health")
	p.says("Passwords that cannot be checked")
}

func TestDefinitions_NamesWhatStaysUnchanged(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/queues/%2F/invoices", map[string]any{"durable": true})
	file := filepath.Join(t.TempDir(), "quorum.json")
	must.OK(t, os.WriteFile(file, []byte(`{"queues": [{"vhost": "/", "name": "invoices", "arguments": {"x-queue-type": "quorum"}}]}`), 0o600))
	p := n.asGuest()
	p.visit("definitions")
	p.upload("File", file)
	p.says("1 queue")
	p.press("Upload broker definitions")
	p.says("The queue invoices already exists, so the import leaves it unchanged. Its type stays classic, although the file has quorum.")
	p.fits("import-unchanged", "")
	p.press("Upload broker definitions")
	p.says("Definitions imported, except for queues or exchanges that exist with other properties")
}

// Objects that are stored but have no effect are marked in their list.
func TestWithoutEffect(t *testing.T) {
	n := start(t)
	n.must(http.MethodPost, "/definitions", map[string]any{
		"exchanges": []any{map[string]any{"name": "near", "vhost": "/", "type": "x-lvc"}},
		"policies":  []any{map[string]any{"name": "up", "vhost": "/", "pattern": "^f", "definition": map[string]any{"shards-per-host": 2}}},
	})
	p := n.asGuest()
	for _, page := range []string{"exchanges", "policies"} {
		p.visit(page)
		p.says("no effect")
	}
}

// downloadsTo makes the browser save downloads in a directory.
func (p *page) downloadsTo(dir string) {
	p.t.Helper()
	profile := chromedp.FromContext(p.ctx).BrowserContextID
	if _, err := chromedp.CallBrowser(p.ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{Behavior: browser.SetDownloadBehaviorBehaviorAllow, BrowserContextID: profile, DownloadPath: dir}); err != nil {
		p.t.Fatalf("browser: %v", err)
	}
}

func TestUserPage_NamesTheHash(t *testing.T) {
	n := start(t, "--password-hashing", "pbkdf2_sha256")
	n.must(http.MethodPut, "/users/imported", map[string]any{"password_hash": "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR", "tags": ""})
	p := n.asGuest()
	p.visit("users", "guest")
	p.says("PBKDF2")
	p.fits("user", "")
	p.visit("users", "imported")
	p.says("sha256")
}
