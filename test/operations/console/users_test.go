package console

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/must"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestUsers_OnlyAdministratorCannotLockItselfOut(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.expect("400")
	p.visit("users", "guest")
	p.press("Delete user")
	p.enter("Delete user")
	p.asks("would leave no administrator")
	p.hasFocus("Delete user")
	p.press("Cancel")
	p.closesDialog()
	p.fold("Update this user")
	p.fill("Tags", "management")
	p.press("Update user")
	p.says("would leave no administrator")
	n.Shows("/api/whoami", "administrator")
}

func TestUsers_SpacesInNamesAndTags(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, at("users", "guest "), map[string]any{"password": "x", "tags": ""})
	p := n.asGuest()
	p.visit("users")
	p.says("ends with a space")
	p.fill("Username", "ann ")
	p.says("so it would look like “ann”")
	p.refuses("Add a user")
	p.fits("users-spaces", "users")
	p.fill("Username", "ann")
	p.fill("Password", "secret")
	p.fill("Password again", "secret")
	p.fill("Tags", "management monitoring, night shift")
	p.press("Add user")
	n.Shows("/api/users", `"tags":\["management","monitoring","night shift"\]`)
}

func TestUsers_InvalidPatternIsExplainedInWords(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.expect("400")
	p.visit("users", "guest")
	p.fill("Configure regexp", "^é_(")
	p.press("Set permission")
	p.says("invalid regexp ^é_(: missing ")
}

func TestOverview_TenantSeesNoChurn(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/tenant", map[string]any{"password": "secret", "tags": "management"})
	n.must(http.MethodPut, "/permissions/%2F/tenant", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	n.asGuest().says("Churn")
	p := n.loggedIn("tenant", "secret")
	p.settles()
	p.lacks("Churn")
}

func TestConnection_ReasonKeepsItsCharacters(t *testing.T) {
	n := start(t)
	closed := n.named("noisy").NotifyClose(make(chan *amqp.Error, 1))
	var connections []struct{ Name string }
	must.Eventually(t, "the connection", func() bool {
		n.api(http.MethodGet, "/connections", nil, &connections)
		return len(connections) == 1
	})
	p := n.asGuest()
	p.visit("connections", connections[0].Name)
	const reason = "Überlast – 维护 🔧"
	p.fill("Reason", reason)
	p.press("Force close")
	p.press("Force close")
	p.says("Connection closed")
	if got := <-closed; !strings.HasSuffix(got.Reason, reason) {
		t.Errorf("the client is told %q", got.Reason)
	}
}

func TestUsers_ClearingATopicPermissionSaysThatItAllowsMore(t *testing.T) {
	n := start(t)
	const path = "/topic-permissions/%2F/guest"
	n.must(http.MethodPut, path, map[string]any{"exchange": "amq.topic", "write": "^eu", "read": "^eu"})
	p := n.asGuest()
	p.visit("users", "guest")
	p.fold("Topic permissions")
	p.says("^eu")
	p.clickOn(`table[aria-label="Topic permissions"] .danger`)
	p.says("may then use every routing key")
	p.lacks("What will be lost")
	p.press("Clear")
	p.closesDialog()
	n.gone(path)
}
