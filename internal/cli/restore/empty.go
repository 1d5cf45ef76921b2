package restore

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/plumbing/terminal"
)

// findExisting notes which of the archive's sources the target has. It fails if one that has messages would get
// more, unless a flag says what to do.
func (x *restoration) findExisting() error {
	var target *importer.Census
	err := importer.Persist(x.Ctx, func() (err error) {
		target, err = importer.TakeCensus(x.Ctx, x.Node)
		return err
	})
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
		case statekinds.HolderOf(s) == nil:
			return operation.Fail(operation.ExitData, "the archive's manifest is invalid at %s. Nothing was changed.", s)
		case target.Held[other] != nil && (s.Stream || !streams[other]):
			return operation.Fail(operation.ExitData, "the archive has %s, but the node has %s. Nothing was changed.", s, other)
		case !exists && target.Exchanges[key] != "" && s.Messages > 0:
			return operation.Fail(operation.ExitData, "%s exists, but is not of type x-delayed-message. Nothing was changed.", s)
		case !exists, importer.IsRetiredSource(s):
			continue
		}
		n := counts.Messages()
		x.existing[s] = n
		switch {
		case n == 0 || s.Messages == 0:
		case s.Stream: // n is its next offset, which may have jumped
			conflicts = append(conflicts, fmt.Sprintf("%s already has had messages", s))
		default:
			conflicts = append(conflicts, fmt.Sprintf("%s already has %s", s, terminal.Counted(n, "message")))
		}
	}
	for _, key := range x.retiredCopies {
		conflicts = append(conflicts, fmt.Sprintf("%s still has dead letters that are in the archive", key))
	}
	if len(conflicts) == 0 || x.Replace || x.Append || x.isRepeat {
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
	if !slices.ContainsFunc(sources, func(s archive.Source) bool { return statekinds.HolderOf(s).Emptied == statekinds.Recreated }) {
		return x.drop(sources)
	}
	endangered, err := x.saveRouting(sources)
	if err == nil {
		err = x.drop(sources)
	}
	if err == nil {
		err = x.importDefinitions(x.Ctx, definitions)
	}
	if err != nil {
		return err
	}
	return x.rebind(endangered)
}

// drop purges or deletes sources.
func (x *restoration) drop(sources []archive.Source) error {
	ctx, fail := context.WithCancelCause(x.Ctx)
	defer fail(nil)
	slots := make(chan struct{}, restorers)
	for pass := statekinds.Passes - 1; pass >= 0; pass-- {
		var requests sync.WaitGroup
		for _, s := range sources {
			h := statekinds.HolderOf(s)
			if h.Pass != pass {
				continue
			}
			target := nodeclient.Path(h.Route, s.Vhost, s.Name)
			if h.Emptied == statekinds.Purged {
				target += "/contents"
			}
			slots <- struct{}{}
			requests.Go(func() {
				defer func() { <-slots }()
				err := x.call(ctx, http.MethodDelete, target, nil, nil)
				if err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) { // an earlier attempt may have deleted it
					fail(fmt.Errorf("cannot purge %s: %w", s, err))
				}
			})
		}
		requests.Wait()
	}
	return context.Cause(ctx)
}
