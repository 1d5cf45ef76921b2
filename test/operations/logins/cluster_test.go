package logins

import (
	"bufio"
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// rabbitmqctl runs a command on a node, and returns its output and whether it succeeds.
func rabbitmqctl(t *testing.T, n *node.Node, arguments ...string) (string, bool) {
	t.Helper()
	program, err := filepath.Abs(amqpd.Command().Path)
	must.OK(t, err)
	cmd := exec.Command(program, arguments...)
	cmd.Args[0], cmd.Env = "rabbitmqctl", append(os.Environ(), "AMQPD_DATA_DIR="+n.Data())
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

// session logs in to the console.
func session(t *testing.T, a addresses, who login) func(*http.Request) {
	t.Helper()
	_, text, cookies := a.call(t, "POST", "/login", "username="+who.user+"&password="+who.password, func(r *http.Request) {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	})
	if len(cookies) != 2 || cookies[0].Name != "auth" { // the second cookie is for browsers, and has the port in its name
		t.Fatalf("no session: %s", text)
	}
	return func(r *http.Request) { r.AddCookie(cookies[0]) }
}

// reads reports whether a caller may get a message from a queue.
func reads(t *testing.T, a addresses, as func(*http.Request), queue string) bool {
	t.Helper()
	status, _, _ := a.call(t, "POST", "/queues/%2F/"+queue+"/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, as)
	return status == http.StatusOK
}

// liveVhosts returns the start of a stream of the virtual hosts, up to their first list.
func liveVhosts(t *testing.T, a addresses, as func(*http.Request)) (seen string) {
	ctx, cancel := context.WithTimeout(t.Context(), node.Patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, "GET", "http://"+a["http"]+"/api/events?topic=/vhosts%3Fcolumns%3Dname", nil)
	must.OK(t, err)
	as(r)
	events, err := http.DefaultClient.Do(r)
	must.OK(t, err)
	defer events.Body.Close()
	for lines := bufio.NewScanner(events.Body); !strings.Contains(seen, `"state":`) && lines.Scan(); {
		seen += lines.Text()
	}
	return seen
}

func TestCluster_EveryUserThroughEveryNode(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	flags := append(configured(t, c.conf, c.advanced), everyListener...)
	nodes := amqpd.StartCluster(t, 3, append(flags, "--log-level", "debug")...).Nodes
	home, last := addressesOf(t, nodes[0]), addressesOf(t, nodes[2])
	furnish(t, home)
	for _, n := range nodes {
		everyProtocol(t, addressesOf(t, n), c)
	}

	for backend, who := range c.users {
		as := session(t, addressesOf(t, nodes[1]), who)
		if !reads(t, last, as, "ok") || reads(t, last, as, "secret") {
			t.Errorf("the session of %s has other rights through another node", backend)
		}
		for password, right := range map[string]bool{who.password: true, "wrong-s3cret": false} {
			if out, ok := rabbitmqctl(t, nodes[1], "authenticate_user", who.user, password); ok != right {
				t.Errorf("authenticate_user of %s: %s", backend, out)
			}
		}
		connect(t, nodes[2], who.user, who.password)
	}
	must.Eventually(t, "all connections are listed", func() bool {
		out, _ := rabbitmqctl(t, nodes[0], "list_connections", "user")
		return strings.Contains(out, "hal\n") && strings.Contains(out, "ann\n") && strings.Contains(out, "tom\n")
	})

	nodes[0].Ask("PUT", "/api/vhosts/secret", "")
	as := session(t, home, c.users["http"])
	if _, text, _ := last.call(t, "GET", "/vhosts?columns=name", "", as); strings.TrimSpace(text) != `[{"name":"/"}]` {
		t.Errorf("virtual hosts: %s", text)
	}
	if seen := liveVhosts(t, last, as); !strings.Contains(seen, `"state":[{"name":"/"}]`) {
		t.Errorf("live virtual hosts: %s", seen)
	}

	var shown string
	for _, path := range []string{"audit", "connections", "definitions", "nodes", "overview"} {
		shown += string(nodes[2].Ask("GET", "/api/"+path, ""))
	}
	report, _ := rabbitmqctl(t, nodes[1], "report")
	for _, secret := range []string{"s3cret", strings.Split(c.users["oauth2"].password, ".")[2]} {
		if strings.Contains(shown+report, secret) {
			t.Errorf("the API or the report shows %s", secret)
		}
		for _, n := range nodes {
			keepsSecret(t, n, flags, secret)
		}
	}

	nodes[0].Kill() // which began the session
	if whoami(t, last, as) == "" || visits["mqtt"](t, last, c.users["ldap"], "ok") != nil {
		t.Error("a login depends on a node that is down")
	}
}
