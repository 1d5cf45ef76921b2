package world

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"amqpd/internal/cli/ctl"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
)

// object is a JSON object.
type object = map[string]any

// request calls the node's HTTP API, and decodes the answer into result unless that is nil.
func (n *node) request(method, path string, body object, result any) error {
	text, err := n.fetch(method, path, body)
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(text, result)
}

func newRequest(method, server, path string, body object) (*http.Request, error) {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // it has only plain values
	}
	r, err := http.NewRequest(method, server+"/api/"+path, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	r.Close = true
	r.Header.Set("Content-Type", "application/json")
	return r, nil
}

// fetch is request for an answer in any format.
func (n *node) fetch(method, path string, body object) ([]byte, error) {
	r, err := newRequest(method, n.url(), path, body)
	if err != nil {
		return nil, err
	}
	answer, err := (&http.Client{Timeout: 40 * time.Second}).Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, text)
	}
	return text, err
}

func (n *node) url() string { return "http://guest:guest@" + n.address(portHTTP) }

// order is a request that may fail, because the cluster has faults. It reports whether it has succeeded.
func (n *node) order(method, path string, body object) bool {
	err := n.request(method, path, body, nil)
	n.w.logf("  operator at %v: %s %s %v: %v", n, method, path, body, err)
	return err == nil
}

// insist repeats an order on any node until it succeeds.
func (w *World) insist(method, path string, body object) {
	if !w.await(5*time.Minute, func() bool { return w.anyNode().order(method, path, body) }) {
		w.violate("an operator's order succeeds in the end", "%s %s %v", method, path, body)
	}
}

// command runs amqpd ctl against the node, and reports whether it has succeeded.
func (n *node) command(args ...string) bool {
	var out strings.Builder
	code := ctl.Run("amqpd ctl", append([]string{"--url", n.url()}, args...), ctl.IO{Out: &out, Err: &out})
	n.w.logf("  operator at %v: %v exits with %d: %q", n, args, code, &out)
	return code == 0
}

func queuePath(name string) string { return "queues/%2F/" + url.PathEscape(name) }

// mirrorPolicy returns a policy for the queues whose names begin with prefix.
func mirrorPolicy(prefix, mode string, params any, minInSync int) object {
	definition := object{"ha-mode": mode, "ha-sync-mode": "automatic", "ha-min-in-sync": minInSync}
	if params != nil {
		definition["ha-params"] = params
	}
	return object{"pattern": "^" + prefix, "apply-to": "queues", "definition": definition}
}

func moveLeaders(i incident) {
	for q := range i.w.definitions().Queues("/") {
		go i.node.order("POST", queuePath(q.Name)+"/actions", object{"action": "lead", "node": i.others()[0].name()})
	}
	time.Sleep(time.Second)
}

// handOver moves the leaders while the consumers hold deliveries.
func handOver(i incident) {
	i.w.stalls++
	time.Sleep(time.Second)
	moveLeaders(i)
	i.w.stalls--
}

// syncManually moves queues to nodes that get only the new messages at first.
func syncManually(i incident) {
	nodes := i.shuffled()
	policy := mirrorPolicy("moving", "nodes", []string{nodes[0].name(), nodes[1].name()}, 2)
	definition := policy["definition"].(object)
	definition["ha-sync-mode"] = "manual"
	i.node.order("PUT", "policies/%2F/moving", policy)
	i.hold()
	definition["ha-sync-mode"] = "automatic"
	i.w.insist("PUT", "policies/%2F/moving", policy)
}

func rebalance(i incident) { i.node.order("POST", "rebalance/queues", nil) }

func changePolicy(i incident) {
	nodes, count := i.shuffled(), 2+i.random.IntN(2)
	type choice struct {
		policy   object
		replicas int
	}
	c := oneOf(i.random,
		choice{mirrorPolicy("moving", "all", nil, 2), len(nodes)},
		choice{mirrorPolicy("moving", "exactly", count, 2), count},
		choice{mirrorPolicy("moving", "nodes", []string{nodes[0].name(), nodes[1].name()}, 2), 2})
	for _, r := range i.w.replicas { // the next policy may replace this one before a poll has seen its placements
		if strings.HasPrefix(r.name, "moving") {
			r.wanted = min(r.wanted, c.replicas)
		}
	}
	i.node.order("PUT", "policies/%2F/moving", c.policy)
}

// retire drains a node or tells it to leave, perhaps twice, and revives it later.
func retire(action string) func(incident) {
	return func(i incident) {
		path := "nodes/" + i.node.name() + "/actions"
		body := object{"action": action}
		if action == "drain" {
			body["move_queues"] = i.random.IntN(2) == 0
		}
		i.node.order("POST", path, body)
		if i.random.IntN(2) == 0 {
			i.others()[0].order("POST", path, body)
		}
		i.hold()
		i.w.insist("POST", path, object{"action": "revive"})
	}
}

// rollingRestart follows docs/run/upgrade.md. Like the script there, it ends at a step that fails.
func rollingRestart(i incident) {
	for _, n := range i.shuffled() {
		if !n.command("await_online_quorum_plus_one", "--timeout", "40") || !n.command("await_online_synchronized_mirror", "--timeout", "40") {
			return
		}
		if err := i.w.canDoWithout(n); err != nil {
			i.w.violate("a rolling restart waits for the replicas", "%v", err)
		}
		n.command("drain")
		release := n.keepDown((*node).stop)
		flood(i)
		time.Sleep(time.Second + i.span/4)
		release()
		if !i.w.await(time.Minute, func() bool { return n.server != nil }) {
			return
		}
	}
}

// replaceNode removes a node as docs/run/maintenance.md says, and adds an empty one. A node that a queue cannot
// do without stays.
func replaceNode(i incident) {
	w, n, path := i.w, i.node, "nodes/"+i.node.name()
	w.insist("POST", path+"/actions", object{"action": "leave"})
	if !w.await(10*time.Second, func() bool { return w.hasLeft(n) }) {
		w.insist("POST", path+"/actions", object{"action": "revive"})
		return
	}
	release := n.keepDown((*node).stop)
	w.insist("DELETE", path, nil)
	i.others()[0].order("DELETE", path, nil) // to be sure
	n.volume.mount(disk.NewMemoryFS())
	n.volume.snapshot = disk.NewMemoryFS()
	release()
}

// forceLead has a promotion for each of two flows, if the seed has them.
func forceLead(i incident) {
	promoteBehind(i)
	promoteEmptyStream(i)
}

// promoteBehind stops the mirror of the flow pair, and then its leader. Only the mirror returns, so the queue is down. The
// operator tries to promote a node that has nothing, which would delete the mirror's messages. Then the leader returns.
func promoteBehind(i incident) {
	const name = "pair"
	w, leader := i.w, i.w.leaderOf(name)
	q, exists := w.definitions().Queue("/", name)
	if !exists || leader == nil {
		return
	}
	r := w.replicas[q.ID]
	mirrorIndex := slices.IndexFunc(w.nodes, func(n *node) bool { return n != leader && r.inSync[n] })
	if mirrorIndex < 0 {
		return
	}
	mirror := w.nodes[mirrorIndex]
	startMirror := mirror.keepDown((*node).stop)
	w.await(time.Minute, func() bool { return !r.inSync[mirror] })
	defer leader.keepDown((*node).stop)()
	startMirror()
	if !w.await(30*time.Second, func() bool { return mirror.server != nil && r.placement.Leader == 0 }) {
		return // a new mirror was in sync in time, and leads
	}
	holdsMessages := func(n *node) bool {
		live, _ := w.seams.Replica(n.broker, q.ID)
		return lacking(nil, live) > 0
	}
	for _, n := range w.nodes {
		if n.broker == nil || r.placement.Leader != 0 || r.inSync[n] || holdsMessages(n) || !holdsMessages(mirror) {
			continue
		}
		err := mirror.request("POST", queuePath(name)+"/actions", object{"action": "force_lead", "node": n.name()}, nil)
		w.logf("  operator at %v: force_lead %s %v: %v", mirror, name, n, err)
		switch {
		case err == nil:
			w.violate("a replica that is behind is not promoted", "%v leads %s, although %v has more", n, name, mirror)
		case strings.Contains(err.Error(), "is behind the replica"):
			w.report.Events["promotions of an empty node refused as behind"]++
		}
	}
}

// promoteEmptyStream shrinks a stream to one replica, whose node is then cut off. The operator promotes an empty replica, and
// the old one returns.
func promoteEmptyStream(i incident) {
	const path = "stream/%2F/" + forcedStream + "/replicas/"
	w := i.w
	i.node = w.leaderOf(forcedStream)
	if i.node == nil {
		return
	}
	for _, n := range i.others() {
		w.insist("DELETE", path+"delete", object{"node": n.name()})
	}
	w.keepBusy(2 * time.Second)
	for _, n := range i.others() {
		defer i.node.host.Cut(n.host)()
		defer n.host.Cut(i.node.host)()
	}
	time.Sleep(6 * time.Second) // until it is fenced
	heirs := i.others()[:2]
	for _, n := range heirs {
		w.insist("POST", path+"add", object{"node": n.name()})
	}
	w.auditor.Forces(forcedStream)
	w.promoted[forcedStream] = true
	heirs[0].order("POST", queuePath(forcedStream)+"/actions", object{"action": "force_lead", "node": heirs[0].name()})
	i.hold()
}

// promoteCarelessly tries to force-promote any node, until the broker accepts one. The audit then shows whether the broker
// has refused the nodes that lack messages of the heir.
func (w *World) promoteCarelessly(queue string) {
	w.promoted[queue] = true
	promoted := func() bool {
		asked, chosen := w.anyNode(), w.anyNode()
		err := asked.request("POST", queuePath(queue)+"/actions", object{"action": "force_lead", "node": chosen.name()}, nil)
		w.logf("  operator at %v: force_lead %s %v: %v", asked, queue, chosen, err)
		switch {
		case err == nil:
			w.report.Events["careless promotions accepted"]++
		case strings.Contains(err.Error(), "is behind the replica"):
			w.report.Events["careless promotions refused as behind"]++
		}
		return err == nil
	}
	if !w.await(5*time.Minute, promoted) {
		w.violate("an operator's order succeeds in the end", "force_lead for %s", queue)
	}
}

const onlyPromotionsRecover = "only a restored disk or a promotion of its own leads to a recovered queue"

// setAsideLine matches a node's log line about a recovered queue, and has the name of the original queue as its group.
var setAsideLine = regexp.MustCompile(`they are in a new queue.* from="?(?:queue '(.*)' in vhost|unknown)`)

// checkSetAside is called for each line that a node logs. The definition of a recovered queue does not say where it comes from.
func (w *World) checkSetAside(line string) {
	if !strings.Contains(line, meta.RecoveredPrefix) || w.cameAfter(rewinds, 0) {
		return
	}
	if match := setAsideLine.FindStringSubmatch(line); match != nil {
		w.report.Events["replicas set aside by a promotion"]++
		if !w.promoted[match[1]] {
			w.violate(onlyPromotionsRecover, "%s", line)
		}
	}
}

// salvage is what docs/run/recovery.md tells an operator after the loss of a disk: to read the recovered queues, and
// to promote the best replica of a queue whose only in-sync replica is gone.
func (w *World) salvage() {
	for q := range w.definitions().Queues("/") {
		if meta.Recovered(q) && !w.cameAfter(rewinds, 0) {
			if len(w.promoted) == 0 { // checkSetAside compares the queue itself
				w.violate(onlyPromotionsRecover, "%s", q.Name)
			}
			if q.Kind == "stream" && len(w.promoted) == 1 && w.promoted[forcedStream] { // the operator has given up its messages
				continue
			}
		}
		// The offsets that readers had no longer hold either, so streams are read again.
		if (meta.Recovered(q) || (q.Kind == "stream" && len(w.salvaged) > 0)) && !w.salvaged[q.Name] {
			w.salvaged[q.Name] = true
			w.readRecovered(q)
		}
		r := w.replicas[q.ID]
		if r == nil || r.heir == nil || w.repaired < w.roundBegan || allReady(w) != nil || w.now() < w.repaired+10*time.Second {
			continue
		}
		if r.placement.Leader == 0 {
			go w.promoteCarelessly(q.Name)
		}
		r.heir = nil
	}
}
