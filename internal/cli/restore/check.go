package restore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/policy"
)

// This file finds what would stop a restore halfway. It runs before the first change, and also in a dry run.

// failoverWait is how long a restore waits for unavailable queues before it refuses to begin.
const failoverWait = 10 * time.Second

// targetQueue is a queue or stream of the target.
type targetQueue struct {
	Vhost, Name, State string
	Exclusive, Stale   bool
	Consumers          *int64 // nil until its leader has reported
	Messages           int64
	Unacked            int64 `json:"messages_unacknowledged"`
	DeadLetters        int64 `json:"messages_dlx"`
}

const targetQueueColumns = "vhost,name,state,exclusive,stale,consumers,messages,messages_unacknowledged,messages_dlx"

// unpurgeable returns the number of messages that a purge leaves.
func (q targetQueue) unpurgeable() int64 { return q.Unacked + q.DeadLetters }

// empties reports whether the restore purges or deletes a source before loading it.
func (x *restoration) empties(s archive.Source) bool {
	_, exists := x.existing[s]
	return exists && x.Replace
}

// awaitQueues reads the target's queues. It fails if the cluster, or a queue that the restore changes, stays unavailable.
func (x *restoration) awaitQueues() error {
	var unavailable []string
	err := x.Wait(failoverWait, func() (done bool, err error) {
		var stale bool
		unavailable, stale, err = x.readQueues()
		return unavailable == nil && !stale, err
	})
	switch {
	case !errors.Is(err, context.DeadlineExceeded) || x.Ctx.Err() != nil:
		return err
	case unavailable == nil: // a node is only slow
		return nil
	}
	return operation.Fail(operation.ExitUnavailable, "%s\nNothing was changed. Start the nodes that are down, or remove those that are gone for good.", firstLines(unavailable))
}

// readQueues sets x.queues. stale means that the leader of a queue that the restore changes has not answered in time.
func (x *restoration) readQueues() (unavailable []string, stale bool, err error) {
	var queues []targetQueue
	var cluster importer.Leadership
	err = errors.Join(
		x.call(x.Ctx, http.MethodGet, "/api/queues?columns="+targetQueueColumns, nil, &queues),
		x.call(x.Ctx, http.MethodGet, importer.LeadershipRoute, nil, &cluster))
	if err != nil {
		return nil, false, err
	}
	if cluster.LacksMajority() {
		unavailable = append(unavailable, "the cluster has no majority")
	}
	x.queues = map[queueKey]targetQueue{}
	for _, q := range queues {
		x.queues[queueKey{q.Vhost, q.Name}] = q
	}
	for _, s := range x.manifest.Sources {
		q, changes := x.changedQueue(s)
		switch {
		case !changes:
		case q.State == "minority":
			unavailable = append(unavailable, fmt.Sprintf("%s has too few replicas in sync", s))
		case q.State == "down" || q.State == "leaderless" || q.Consumers == nil:
			unavailable = append(unavailable, fmt.Sprintf("%s is down", s))
		case q.Stale:
			stale = true
		}
	}
	return unavailable, stale, nil
}

// changedQueue returns the target's queue for a source, if there is one that the restore empties or fills.
func (x *restoration) changedQueue(s archive.Source) (q targetQueue, changes bool) {
	q, exists := x.queues[queueKey{s.Vhost, s.Name}]
	return q, exists && !s.Exchange && !importer.IsRetiredSource(s) && (s.Messages > 0 || x.Replace)
}

// check fails if the target would refuse a step of the planned restore. archived has the archive's definitions.
func (x *restoration) check(target *importplan.Target, archived object) error {
	if err := x.tryDefinitions(); err != nil {
		return err
	}
	if err := x.tryLargestBlock(); err != nil {
		return err
	}
	undecided, err := x.undecidedObstacles(target, archived)
	if err != nil {
		return err
	}
	obstacles := slices.Concat(x.exclusiveObstacles(), x.permissionObstacles(target), x.limitObstacles(target, archived), undecided)
	if len(obstacles) > 0 {
		return operation.Fail(operation.ExitData, "%s\nNothing was changed.", firstLines(obstacles))
	}
	return nil
}

// tryDefinitions has the node validate all stages together, because the later ones need the virtual hosts of the first.
// The archive's limits are left out: they are imported last, and so must not count against its queues.
func (x *restoration) tryDefinitions() error {
	tried := maps.Clone(x.plan.Definitions)
	parameters := append([]map[string]any{}, document.Items(tried, "parameters")...) // not nil, which would be null in JSON
	tried["parameters"] = slices.DeleteFunc(parameters, func(p map[string]any) bool { return p["component"] == "vhost-limits" })
	all, _ := json.Marshal(tried) // what was decoded can be encoded
	return x.sendDefinitions(x.Ctx, trialRoute, all)
}

// tryLargestBlock fails if the node's memory cannot take the largest block, or if a proxy refuses a request of the size of its
// parts. The request is a trial of no definitions, filled up with spaces.
func (x *restoration) tryLargestBlock() error {
	if int64(x.largest) > x.progress.LargestBlock {
		return operation.Fail(operation.ExitData, "the archive has a message of about %s, but the node's memory allows only %s; raise its memory-limit. Nothing was changed.",
			terminal.Size(int64(x.largest)), terminal.Size(x.progress.LargestBlock))
	}
	filler := bytes.Repeat([]byte(" "), min(x.largest, maxRequest))
	err := x.postDefinitions(x.Ctx, trialRoute, append([]byte("{}"), filler...))
	if err != nil && !isTooLarge(err) { // the node's own limit for definitions does not apply to blocks
		return fmt.Errorf("a request of %s does not reach the node: %w. Nothing was changed", terminal.Size(int64(len(filler))), err)
	}
	return nil
}

func (x *restoration) exclusiveObstacles() (obstacles []string) {
	for _, s := range x.manifest.Sources {
		if q, changes := x.changedQueue(s); changes && q.Exclusive {
			obstacles = append(obstacles, fmt.Sprintf("%s is now exclusive to a client; close that connection", s))
		}
	}
	return obstacles
}

// permissionObstacles names what the user of --url may not empty, once the archive's permissions are in effect. Those of a
// user from an outside backend are not known.
func (x *restoration) permissionObstacles(target *importplan.Target) (obstacles []string) {
	user := x.Node.Base.User.Username()
	if !x.Replace || !slices.ContainsFunc(document.Items(target.Definitions, "users"), func(u map[string]any) bool { return u["name"] == user }) {
		return nil
	}
	type right struct{ vhost, access string }
	patterns := map[right]*policy.Pattern{}
	for _, p := range slices.Concat(document.Items(target.Definitions, "permissions"), document.Items(x.plan.Definitions, "permissions")) {
		if p["user"] != user {
			continue
		}
		for _, access := range []string{"configure", "read"} {
			patterns[right{importer.Text(p["vhost"]), access}], _ = policy.CompilePattern(cmp.Or(importer.Text(p[access]), "^$")) // an invalid one allows nothing
		}
	}
	need := func(what fmt.Stringer, r right, name string) {
		if patterns[r] == nil || !patterns[r].MatchString(name) {
			obstacles = append(obstacles, fmt.Sprintf("user '%s' would lack the %s permission to empty %s; "+
				"use another user, or run the command on a node without --url", user, r.access, what))
		}
	}
	for _, s := range x.manifest.Sources {
		switch {
		case !x.empties(s):
		case statekinds.HolderOf(s).Emptied == statekinds.Purged:
			need(s, right{s.Vhost, "read"}, s.Name)
		default:
			need(s, right{s.Vhost, "configure"}, s.Name)
		}
	}
	for _, q := range target.Queues {
		if key := (queueKey{q.Vhost, q.Name.Name}); importer.IsRetired(key.name) && slices.Contains(x.retiredCopies, key) {
			need(key, right{q.Vhost, "configure"}, q.DeclaredName())
		}
	}
	return obstacles
}

// limitObstacles names the virtual hosts that are over their limit on queues, in which --replace could delete a stream or a
// retired queue but not declare it again.
func (x *restoration) limitObstacles(target *importplan.Target, archived object) (obstacles []string) {
	if !x.Replace {
		return nil
	}
	redeclares, remaining := map[string]bool{}, map[queueKey]bool{}
	for key := range x.queues {
		remaining[key] = true
	}
	for _, key := range x.retiredCopies {
		redeclares[key.vhost] = true
		delete(remaining, key)
	}
	for _, q := range document.Items(archived, "queues") {
		remaining[queueKey{importer.Text(q["vhost"]), importer.Text(q["name"])}] = true
	}
	for s := range x.existing {
		redeclares[s.Vhost] = redeclares[s.Vhost] || s.Stream
	}
	counts := map[string]int64{}
	for key := range remaining {
		counts[key.vhost]++
	}
	for _, p := range document.Items(target.Definitions, "parameters") {
		vhost := importer.Text(p["vhost"])
		limits, _ := p["value"].(map[string]any)
		number, _ := limits[meta.MaxQueues].(json.Number)
		limit, err := number.Int64()
		if p["component"] == "vhost-limits" && err == nil && limit >= 0 && redeclares[vhost] && counts[vhost] > limit {
			obstacles = append(obstacles, fmt.Sprintf("vhost '%s' has max-queues %d, so its streams and retired queues cannot be declared again; "+
				"raise that limit to %d", vhost, limit, counts[vhost]))
		}
	}
	return obstacles
}

// undecidedObstacles names the queues that have been declared again without x-prepared-messages, although the archive has
// undecided messages for them. It reads the archive only if a queue has lost that argument.
func (x *restoration) undecidedObstacles(target *importplan.Target, archived object) (obstacles []string, err error) {
	const argument = "x-prepared-messages"
	had, lost := map[importplan.Name]bool{}, map[importplan.Name]bool{}
	for _, definition := range document.Items(archived, "queues") {
		q := importplan.QueueOf(definition)
		had[q.Name] = q.Arguments[argument] == true
	}
	for _, q := range target.Queues {
		if had[q.Name] && q.Arguments[argument] != true {
			lost[q.Name] = true
		}
	}
	if len(lost) == 0 {
		return nil, nil
	}
	err = x.eachBlock(func(s archive.Source, block []byte) error {
		name := importplan.Name{Vhost: s.Vhost, Name: s.Name}
		if statekinds.HolderOf(s) != statekinds.Queue || !lost[name] {
			return nil
		}
		messages, err := archive.Parse(nil, block)
		if slices.ContainsFunc(messages, func(m archive.Message) bool { return m.State == archive.Prepared || m.State == archive.Cancellable }) {
			obstacles = append(obstacles, fmt.Sprintf("%s lacks %s, and the archive has undecided messages for it; delete that queue", s, argument))
			delete(lost, name)
		}
		return err
	})
	return obstacles, err
}

// eachBlock calls use for the blocks of the archive, until use fails.
func (x *restoration) eachBlock(use func(archive.Source, []byte) error) error {
	return x.read(func(from io.Reader) error { return x.readBlocks(from, use) })
}

func (x *restoration) readBlocks(from io.Reader, use func(archive.Source, []byte) error) error {
	r, err := archive.NewReader(from)
	for err == nil {
		var block archive.Block
		block, err = r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = cmp.Or(x.Ctx.Err(), use(r.Manifest.Sources[block.Source], block.Data))
		}
	}
	return err
}
