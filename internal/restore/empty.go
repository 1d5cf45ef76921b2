package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"

	"amqpd/internal/archive"
	"amqpd/internal/holdings"
	"amqpd/internal/importer"
	"amqpd/internal/nodeclient"
	"amqpd/internal/operation"
	"amqpd/internal/terminal"
)

// findExisting notes which of the archive's sources the target has. It fails if one that has messages would get
// more, unless a flag says what to do.
func (x *restoration) findExisting() error {
	target, err := importer.TakeCensus(x.Ctx, x.Node)
	if err != nil {
		return err
	}
	streams := map[archive.Source]bool{}
	for _, s := range x.manifest.Sources {
		s.Messages = 0
		streams[s] = s.Stream
	}
	x.existing = map[archive.Source]int64{}
	var conflicts []string
	for _, s := range x.manifest.Sources {
		key, other := s, s
		key.Messages, other.Messages, other.Stream = 0, 0, !s.Stream
		counts, exists := target.Held[key]
		switch {
		case holdings.HolderOf(s) == nil:
			return operation.Fail(operation.ExitData, "the archive's manifest is invalid at %s. Nothing was changed.", s)
		case target.Held[other] != nil && (s.Stream || !streams[other]):
			return operation.Fail(operation.ExitData, "the archive has %s, but the node has %s. Nothing was changed.", s, other)
		case !exists && target.Exchanges[key] != "" && s.Messages > 0:
			return operation.Fail(operation.ExitData, "%s exists, but is not of type x-delayed-message. Nothing was changed.", s)
		case !exists, importer.IsRetiredSource(s):
			continue
		}
		n, has := counts.Messages(), "has"
		x.existing[s] = n
		if s.Stream {
			has = "has had"
		}
		if n > 0 && s.Messages > 0 {
			conflicts = append(conflicts, fmt.Sprintf("%s already %s %s", s, has, terminal.Counted(n, "message")))
		}
	}
	for _, key := range x.retiredCopies {
		conflicts = append(conflicts, fmt.Sprintf("%s still has dead letters that are in the archive", key))
	}
	if len(conflicts) == 0 || x.Replace || x.Append {
		return nil
	}
	return operation.Fail(operation.ExitData, "%s\nNothing was changed. --replace purges these messages first, and --append keeps them.", firstLines(conflicts))
}

// empty drops all state of the existing sources. One without messages may still have keys, offsets or sequences.
func (x *restoration) empty(definitions []byte) error {
	if err := x.replaceRetired(definitions); err != nil {
		return err
	}
	sources := slices.Collect(maps.Keys(x.existing))
	if !slices.ContainsFunc(sources, func(s archive.Source) bool { return holdings.HolderOf(s).Emptied == holdings.Recreated }) {
		return x.drop(sources)
	}
	before, err := x.readRouting(x.Ctx)
	if err != nil {
		return err
	}
	err = x.drop(sources)
	ctx := context.WithoutCancel(x.Ctx) // only this process knows the bindings now
	return errors.Join(err, x.importDefinitions(ctx, definitions), x.rebind(ctx, before, sources))
}

// drop purges or deletes sources.
func (x *restoration) drop(sources []archive.Source) error {
	ctx, fail := context.WithCancelCause(x.Ctx)
	defer fail(nil)
	slots := make(chan struct{}, restorers)
	for pass := holdings.Passes - 1; pass >= 0; pass-- {
		var requests sync.WaitGroup
		for _, s := range sources {
			h := holdings.HolderOf(s)
			if h.Pass != pass {
				continue
			}
			target := nodeclient.Path(h.Route, s.Vhost, s.Name)
			if h.Emptied == holdings.Purged {
				target += "/contents"
			}
			slots <- struct{}{}
			requests.Go(func() {
				defer func() { <-slots }()
				if err := x.Node.Do(ctx, http.MethodDelete, target, nil, nil); err != nil {
					fail(fmt.Errorf("cannot purge %s: %w", s, err))
				}
			})
		}
		requests.Wait()
	}
	return context.Cause(ctx)
}

// routing has the exchanges and bindings of the target, as sections of a definitions file.
type routing struct {
	Exchanges []json.RawMessage `json:"exchanges,omitempty"`
	Bindings  []json.RawMessage `json:"bindings,omitempty"`
}

func (x *restoration) readRouting(ctx context.Context) (r routing, err error) {
	err = errors.Join(
		x.Node.Do(ctx, http.MethodGet, "/api/exchanges?columns=vhost,name,type,durable,auto_delete,internal,arguments", nil, &r.Exchanges),
		x.Node.Do(ctx, http.MethodGet, "/api/bindings?columns=vhost,source,destination,destination_type,routing_key,arguments", nil, &r.Bindings))
	return r, err
}

// rebind brings back what went with the recreated sources and is not in the archive: their newer bindings, and the
// auto-delete exchanges that had no others.
func (x *restoration) rebind(ctx context.Context, before routing, sources []archive.Source) error {
	now, err := x.readRouting(ctx)
	if err != nil {
		return err
	}
	present, recreated := map[string]bool{}, map[archive.Source]bool{}
	for _, item := range slices.Concat(now.Exchanges, now.Bindings) {
		present[string(item)] = true
	}
	for _, s := range sources {
		s.Messages = 0
		recreated[s] = true
	}
	type fields struct {
		Vhost, Name, Source, Destination string
		DestinationType                  string `json:"destination_type"`
		AutoDelete                       bool   `json:"auto_delete"`
	}
	var lost routing
	for _, item := range before.Exchanges {
		var f fields
		if !present[string(item)] && json.Unmarshal(item, &f) == nil && f.AutoDelete {
			lost.Exchanges = append(lost.Exchanges, item)
			recreated[holdings.Exchange.Named(f.Vhost, f.Name)] = true
		}
	}
	for _, item := range before.Bindings {
		var f fields
		if present[string(item)] || json.Unmarshal(item, &f) != nil || f.Source == "" {
			continue
		}
		to := holdings.Stream
		if f.DestinationType == "exchange" {
			to = holdings.Exchange
		}
		if recreated[to.Named(f.Vhost, f.Destination)] || recreated[holdings.Exchange.Named(f.Vhost, f.Source)] {
			lost.Bindings = append(lost.Bindings, item)
		}
	}
	if lost.Bindings == nil {
		return nil
	}
	definitions, _ := json.Marshal(lost) // what was decoded can be encoded
	if err := x.importDefinitions(ctx, definitions); err != nil {
		return fmt.Errorf("cannot bring back the bindings that are newer than the archive: %w\nThey were %s", err, definitions)
	}
	return nil
}
