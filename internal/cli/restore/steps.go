package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/cluster/meta"
)

// itemsPerRequest keeps a list of holds or names below maxRequest.
const itemsPerRequest = 500

// Incomplete is the error of a restore that has begun to change the target.
type Incomplete struct {
	Cause  error
	Advice string // what the target has now, and how to go on
}

// Error returns the cause and the advice.
func (e *Incomplete) Error() string { return e.Cause.Error() + "\n" + e.Advice }

// Unwrap returns the cause.
func (e *Incomplete) Unwrap() error { return e.Cause }

// call sends a request that may be repeated, until the node itself has answered.
func (x *restoration) call(ctx context.Context, method, path string, body, answer any) error {
	return importer.Persist(ctx, func() error { return x.Node.Do(ctx, method, path, body, answer) })
}

// carryOut makes the planned changes.
func (x *restoration) carryOut() error {
	planned, _ := json.Marshal(x.plan.Definitions) // what was decoded can be encoded
	d, err := splitDefinitions(planned, x.Node.Base.User.Username())
	if err != nil {
		return operation.Fail(operation.ExitData, "the archive's definitions are invalid: %v", err)
	}
	err = x.begin()
	if err == nil {
		err = x.findExisting() // clients and links may have brought messages until now
	}
	if err == nil {
		err = x.checkUnasked()
	}
	if err != nil {
		return errors.Join(err, x.undoBegin())
	}
	load, end := x.loadQueues, func() error { return x.end(d) }
	if x.restoresDefinitions() {
		load = func() error { return x.loadEverything(d) }
	}
	for _, step := range []func() error{load, x.restoreRecords, x.checkWhole, x.BeforeOpening, end} {
		err = callHook(step)
		if err != nil {
			return &Incomplete{err, x.advice()}
		}
	}
	return nil
}

// holds returns what the target must hold. --append and --queue add to a system that is in use, so they keep no client out of
// a virtual host that exists, and --append leaves alone the queues that exist.
func (x *restoration) holds() (holds []meta.Hold) {
	isHeld := map[queueKey]bool{} // by a restore that has not finished, whose holds this one takes over
	for _, h := range x.progress.Holds {
		isHeld[queueKey{h.Vhost, h.Queue}] = true
	}
	closes := map[string]bool{}
	for _, vhost := range x.vhosts {
		closes[vhost] = !x.Append || !x.targetVhosts[vhost] || isHeld[queueKey{vhost, ""}]
		if closes[vhost] {
			holds = append(holds, meta.Hold{Vhost: vhost, Restore: x.id, Foreign: !x.isOwnPast})
		}
	}
	for i, s := range x.manifest.Sources {
		if s.Exchange || s.InTable() || closes[s.Vhost] {
			continue
		}
		_, exists := x.existing[s]
		isNew := x.lacks(i) && (!exists || (s.Stream && !x.appends(i)))
		if isNew || !x.Append || isHeld[queueKey{s.Vhost, s.Name}] {
			holds = append(holds, meta.Hold{Vhost: s.Vhost, Queue: s.Name, Restore: x.id, Foreign: !x.isOwnPast})
		}
	}
	return holds
}

// begin returns when the target has forgotten the loads that must not count, has paused its links unless only single queues are
// restored, and obeys the holds.
func (x *restoration) begin() error {
	var requests []object
	for some := range slices.Chunk(x.stale, itemsPerRequest) {
		requests = append(requests, object{"forget": some, "keep_links": true})
	}
	requests = append(requests, object{"keep_links": !x.restoresDefinitions()})
	for some := range slices.Chunk(x.holds(), itemsPerRequest) {
		requests = append(requests, object{"holds": some, "keep_links": true})
	}
	for _, request := range requests {
		err := x.call(x.Ctx, http.MethodPost, "/api/restore/begin", request, nil)
		if err != nil {
			return err
		}
	}
	return nil
}

// undoBegin lets clients and links back in after a restore that has touched no message. If an earlier restore is unfinished,
// this one may have taken over its holds, which must stay.
func (x *restoration) undoBegin() error {
	if len(x.progress.Holds) > 0 {
		return nil
	}
	request := object{"restore": x.id, "keep_links": x.progress.LinksPaused || !x.restoresDefinitions()}
	return x.call(context.WithoutCancel(x.Ctx), http.MethodPost, "/api/restore/end", request, nil)
}

// loadEverything loads the definitions and messages of a whole archive, or of one virtual host.
func (x *restoration) loadEverything(d stagedDefinitions) error {
	err := x.importDefinitions(x.Ctx, d.early)
	if err == nil && x.Replace {
		err = x.empty(d.early)
	}
	if err == nil {
		err = x.loadAll(func(int) error { return nil })
	}
	if err != nil {
		return err
	}
	return importer.Persist(x.Ctx, func() error { return importer.SetPositions(x.Run, &x.manifest) })
}

// loadQueues loads single queues. Their bindings are added after the streams are loaded, because a held stream refuses
// publishes, and a publisher would get a nack even if its other queues had taken the message.
func (x *restoration) loadQueues() error {
	queues, _ := json.Marshal(object{"queues": x.plan.Definitions["queues"]}) // what was decoded can be encoded
	bindings, _ := json.Marshal(object{"bindings": x.plan.Definitions["bindings"]})
	err := x.importDefinitions(x.Ctx, queues)
	if err == nil && x.Replace {
		err = x.empty(queues)
	}
	if err != nil {
		return err
	}
	return x.loadAll(func(pass int) error {
		if pass != statekinds.Queue.Pass {
			return nil
		}
		return x.importDefinitions(x.Ctx, bindings)
	})
}

// restoreRecords tells the target which objects amqpd apply owns, and which queues have had a consumer.
func (x *restoration) restoreRecords() error {
	return x.postRecords(func(r meta.ArchivedRecord) bool {
		return r.PausedShovel == "" && (x.restoresDefinitions() || x.isWanted(r.Vhost, r.Attended))
	})
}

// restorePauses pauses the shovels that an operator had paused. The target must have the shovels by now.
func (x *restoration) restorePauses() error {
	return x.postRecords(func(r meta.ArchivedRecord) bool { return r.PausedShovel != "" })
}

func (x *restoration) postRecords(isDue func(meta.ArchivedRecord) bool) error {
	records := slices.DeleteFunc(slices.Clone(x.records), func(r meta.ArchivedRecord) bool { return !isDue(r) })
	for len(records) > 0 {
		n, size := 1, len(records[0].Owned)
		for n < min(len(records), itemsPerRequest) && size+len(records[n].Owned) < maxRequest/2 {
			size += len(records[n].Owned)
			n++
		}
		err := x.call(x.Ctx, http.MethodPost, "/api/restore/records", object{"records": records[:n]}, nil)
		if err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// end imports the definitions that have to come last, and lets clients and links in.
func (x *restoration) end(d stagedDefinitions) error {
	request := object{"restore": x.id, "keep_links": !x.restoresDefinitions()}
	if x.Move != nil {
		request["move"] = x.Move
	}
	if x.restoresDefinitions() {
		last, err := x.importLate(d)
		if err == nil {
			err = x.restorePauses()
		}
		if err != nil {
			return err
		}
		request["links"], request["definitions"] = x.linkPauses(d.links), last
	}
	mayHaveEnded := false
	err := importer.Persist(x.Ctx, func() error {
		err := x.Post("/api/restore/end", request)
		if mayHaveEnded && nodeclient.HasStatus(err, http.StatusUnauthorized) { // the request's last step has changed the password
			return nil
		}
		mayHaveEnded = true
		return err
	})
	if err == nil {
		x.warnOfPausedLinks(d.links)
	}
	return explainRefusal(err)
}

// importLate imports the links and the limits. It returns the definitions for the request that ends the restore: the caller's own
// user, with the record of this import. A repeated restore would take a user that differs from a stored record for changed.
func (x *restoration) importLate(d stagedDefinitions) (last object, err error) {
	late := object{"parameters": d.lateParameters}
	last = object{"users": d.ownUser, "global_parameters": append([]any{}, x.plan.Record.Parameters()...)}
	encoded, _ := json.Marshal(last) // what was decoded can be encoded
	if len(encoded) > maxRequest/2 {
		late["global_parameters"] = last["global_parameters"]
		delete(last, "global_parameters")
	}
	encoded, _ = json.Marshal(late)
	return last, x.importDefinitions(x.Ctx, encoded)
}

// advice says what an interrupted restore leaves, and how to go on.
func (x *restoration) advice() string {
	const repeat = "The restore is incomplete. Repeat the same command, which continues it."
	holds := x.holds()
	switch {
	case len(holds) == 0 && !x.restoresDefinitions():
		return repeat
	case len(holds) == 0:
		return repeat + "\nShovels and federation links stay paused until then, or until 'amqpd ctl resume_links'"
	}
	what := holds[0].String()
	if len(holds) > 1 {
		what += fmt.Sprintf(" and %d more", len(holds)-1)
	}
	return repeat + "\nUntil then the node holds " + what + " back from clients. 'amqpd standby reopen' gives the restore up instead"
}
