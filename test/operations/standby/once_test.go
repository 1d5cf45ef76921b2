package standby

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

// on runs a command on a node, which must succeed.
func on(t *testing.T, n *node.Node, arguments ...string) string {
	t.Helper()
	return run(t, 0, append(arguments, "--data-dir", n.Data())...)
}

func backUp(t *testing.T, n *node.Node, flags ...string) string {
	file := filepath.Join(t.TempDir(), "backup.tar.zst")
	on(t, n, append([]string{"backup", file}, flags...)...)
	return file
}

func TestAppend_HappensOnceUnlessTheQueueWasPurged(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "a", nil, "a", 5, 10)
	fill(t, n, "b", quorum, "b", 5, 10)
	file := backUp(t, n)
	purge(n, "a")
	purge(n, "b")
	says(t, on(t, n, "restore", file, "--append"), "Restored 10 messages")
	n.Kill()
	n.Restart()
	says(t, on(t, n, "restore", file, "--append", "--queue", "a"), "restored already")
	purge(n, "a")
	says(t, on(t, n, "restore", file, "--append"), "Restored 5 messages")
	n.Ask(http.MethodDelete, "/api/queues/%2F/b", "")
	says(t, on(t, n, "restore", file, "--append"), "Restored 5 messages")
	says(t, on(t, n, "restore", file, "--append", "--again", "--queue", "a"), "Restored 5 messages")
	holds(t, n, "a", labels("a", 5), labels("a", 5))
	holds(t, n, "b", labels("b", 5))
}

// A test system is reset by consuming its queues and restoring the same archive.
func TestRestore_CanBeRepeatedOnPurpose(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "q", nil, "m", 5, 10)
	file := backUp(t, n)
	for range 2 {
		on(t, n, "consume", "q", "--count", "5")
		says(t, on(t, n, "restore", file), "Restored 5 messages")
	}
	says(t, on(t, n, "restore", file, "--replace", "--yes"), "Restored 5 messages")
	holds(t, n, "q", labels("m", 5))
}

func TestReplace_AsksOnlyIfAMessageWouldBeLost(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "q", nil, "m", 5, 10)
	file := backUp(t, n)
	on(t, n, "consume", "q", "--count", "2")
	says(t, on(t, n, "restore", file, "--replace"), "Restored 5 messages")
	on(t, n, "consume", "q", "--count", "2")
	fill(t, n, "q", nil, "newer", 1, 10) // the queue still has fewer messages than the archive
	says(t, run(t, 1, "restore", file, "--replace", "--data-dir", n.Data()), "add --yes")
	holds(t, n, "q", labels("m", 5)[2:], labels("newer", 1))
}

func TestRestore_NeverUsesAnOffsetTwice(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "log", asStream, "old", 3, 10)
	file := backUp(t, n)
	highest := int64(2)
	for round := range 4 {
		fill(t, n, "log", asStream, "new", 3, 10)
		_, offsets := read(t, n, "log", 6, fromFirst)
		if offsets[2] != 2 || offsets[3] <= highest {
			t.Fatalf("round %d has the offsets %d, and %d was used before", round, offsets, highest)
		}
		highest = offsets[5]
		if round%2 == 0 {
			n.Ask(http.MethodDelete, "/api/queues/%2F/log", "")
		}
		on(t, n, "restore", file, "--replace", "--yes")
	}
}

func TestRestore_KeepsLoginsAndTheNameUnlessItOverwrites(t *testing.T) {
	t.Parallel()
	production, staging := amqpd.Start(t), amqpd.Start(t)
	for name, n := range map[string]*node.Node{"production": production, "staging": staging} {
		n.Ask(http.MethodPut, "/api/cluster-name", `{"name":"`+name+`"}`)
		fill(t, n, "q", nil, "m", 0, 0)
	}
	for _, user := range []string{"app", "leaver"} {
		production.Ask(http.MethodPut, "/api/users/"+user, `{"password":"old","tags":""}`)
	}
	production.Ask(http.MethodPut, "/api/permissions/%2F/app", `{"configure":".*","write":".*","read":".*"}`)
	whole, part := backUp(t, production), backUp(t, production, "--vhost", "/")
	production.Ask(http.MethodPut, "/api/users/app", `{"password":"new","tags":""}`)
	production.Ask(http.MethodDelete, "/api/users/leaver", "")
	production.Ask(http.MethodDelete, "/api/permissions/%2F/app", "")
	for _, arguments := range [][]string{{whole}, {whole, "--vhost", "/"}, {part}} {
		on(t, production, append([]string{"restore"}, arguments...)...)
		on(t, production, "ctl", "authenticate_user", "app", "new")
		for _, revoked := range []string{"/api/users/leaver", "/api/permissions/%2F/app"} {
			status, _ := production.Request(http.MethodGet, revoked, "")
			must.Equal(t, status, http.StatusNotFound)
		}
	}
	on(t, production, "restore", whole, "--overwrite")
	on(t, production, "ctl", "authenticate_user", "leaver", "old")

	on(t, staging, "restore", whole, "--replace", "--yes")
	staging.Shows("/api/cluster-name", "staging")
	on(t, staging, "restore", whole, "--overwrite")
	staging.Shows("/api/cluster-name", "production")
}

func TestRestore_KeepsOwnershipAndPastConsumers(t *testing.T) {
	t.Parallel()
	n, spare := amqpd.Start(t), amqpd.Start(t)
	file := filepath.Join(t.TempDir(), "team.yaml")
	apply := func(n *node.Node, text string, flags ...string) {
		must.OK(t, os.WriteFile(file, []byte(text), 0o600))
		on(t, n, append([]string{"apply", file, "--name", "team", "--yes"}, flags...)...)
	}
	const user, queue = "users:\n  - {name: app, password: secret}\n", "queues:\n  - {name: new, vhost: /}\n"
	apply(n, user+"  - {name: leaver, password: secret}\n"+queue+"  - {name: old, vhost: /}\n")
	fill(t, n, "worked", nil, "m", 1, 10)
	read(t, n, "worked", 1, nil)
	const attended = `"attended":"worked"`
	n.Shows("/api/backup", attended)
	on(t, spare, "restore", backUp(t, n))
	spare.Shows("/api/backup", attended)
	apply(spare, user+queue, "--prune")
	for _, pruned := range []string{"/api/users/leaver", "/api/queues/%2F/old"} {
		status, _ := spare.Request(http.MethodGet, pruned, "")
		must.Equal(t, status, http.StatusNotFound)
	}
}

// The queues dead-letter into each other, so no order of loading would do.
func TestRestore_DeadLettersComeBehindTheBacklog(t *testing.T) {
	t.Parallel()
	n, spare := amqpd.Start(t), amqpd.Start(t)
	fill(t, n, "work", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "delay"}, "w", 5000, 1000)
	fill(t, n, "delay", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"}, "d", 10, 10)
	file := backUp(t, n)
	spare.Ask(http.MethodPut, "/api/policies/%2F/due", `{"pattern":"^delay$","definition":{"message-ttl":1}}`)
	on(t, spare, "restore", file, "--discard")
	spare.Shows("/api/queues/%2F/delay", `"messages":0\b`)
	holds(t, spare, "work", labels("w", 5000), labels("d", 10))
}

func TestRestore_OfOneVhostHoldsOnlyThatOne(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	n := nodes[0]
	n.Ask(http.MethodPut, "/api/vhosts/shop", "{}")
	n.Ask(http.MethodPut, "/api/permissions/shop/guest", `{"configure":".*","write":".*","read":".*"}`)
	tenant := nodes[1].DialTenant("shop")
	ended := tenant.NotifyClose(make(chan *amqp.Error, 1))
	consumer, err := tenant.Channel()
	must.OK(t, err)
	_, err = consumer.QueueDeclare("q", true, false, false, false, nil)
	must.OK(t, err)
	_, err = consumer.Consume("q", "", false, false, false, false, nil)
	must.OK(t, err)
	waking, err := n.DialTenant("shop").Channel()
	must.OK(t, err)
	idle, err := n.DialTenant("shop").Channel()
	must.OK(t, err)
	bystander := nodes[1].Channel()
	n.Ask(http.MethodPost, "/api/restore/begin", `{"holds":[{"vhost":"shop","restore":"interrupted"}]}`)
	select {
	case why := <-ended:
		says(t, why.Reason, "vhost 'shop' is being restored")
	case <-time.After(time.Minute):
		t.Fatal("the client of the held virtual host stays connected")
	}
	must.OK(t, bystander.Qos(1, 0, false))
	_, _, err = waking.Get("q", true)
	says(t, fmt.Sprint(err), "is being restored")
	nodes[1].Kill()
	nodes[1].Restart()
	_, err = amqp.Dial("amqp://guest:guest@" + nodes[1].Addr + "/shop")
	must.Equal(t, err != nil, true)
	n.Shows("/api/health/findings", "A restore has not finished in vhost 'shop'")
	status, _ := n.Request(http.MethodPut, "/api/global-parameters/internal_imported_restore_hold_0", `{"value":{}}`)
	must.Equal(t, status, http.StatusBadRequest)

	says(t, run(t, 1, "standby", "reopen", "--data-dir", n.Data()), "A restore holds vhost 'shop'", "--yes")
	on(t, nodes[1], "standby", "reopen", "--yes")
	must.OK(t, nodes[1].DialTenant("shop").Close())
	must.OK(t, idle.Qos(1, 0, false))
	n.Shows("/api/restore", `"links_paused":false`)
}

func TestSwitch_FindsAProxysLimitBeforeItClosesAnything(t *testing.T) {
	t.Parallel()
	n, spare := amqpd.Start(t), amqpd.Start(t)
	fill(t, n, "q", nil, "m", 1, 200_000)
	s := points.Start(t, amqpd, points.URL(n))
	s.Take()
	pass := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: spare.HTTP})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header["X-Forwarded-For"] = nil // guest logs in only without that header
		if r.ContentLength > 100_000 {
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
			return
		}
		pass.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	says(t, run(t, 1, "standby", "switch", s.Dir, "--yes", "--url", strings.Replace(proxy.URL, "://", "://guest:guest@", 1)), "client_max_body_size")
	n.Shows("/api/closed", `"closed":false`)
	spare.Shows("/api/closed", `"closed":false`)
}
