package restore

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/cluster/meta"
)

// Progress is what a cluster has recorded of restores.
type Progress struct {
	LinksPaused bool `json:"links_paused"`
	Holds       []meta.Hold
	Loaded      []struct {
		Object archive.Source
		Loads  []meta.Load
	}
	Move         json.RawMessage // Options.Move of the last restore that had one, or null
	LargestBlock int64           `json:"largest_block"`
}

// ReadProgress asks the node of a run for its Progress.
func ReadProgress(run *operation.Run) (p Progress, err error) {
	err = run.Get("/api/restore", &p)
	isOld := func(status int) bool { return nodeclient.HasStatus(err, status) }
	if isOld(http.StatusNotFound) || isOld(http.StatusMethodNotAllowed) || isOld(http.StatusNotImplemented) {
		return p, errors.New("this command needs amqpd 0.10.0 or later on all nodes of the target. " +
			"Finish the upgrade, or use the amqpd binary of the oldest node. Nothing was changed")
	}
	return p, err
}

// loadAt is a load, with the object that has got it.
type loadAt struct {
	meta.Load
	object archive.Source
}

// loads returns the loads by Load.Source.
func (p *Progress) loads() map[string]loadAt {
	all := map[string]loadAt{}
	for _, l := range p.Loaded {
		for _, load := range l.Loads {
			all[load.Source] = loadAt{load, l.Object}
		}
	}
	return all
}

func digest(values ...any) string {
	text, _ := json.Marshal(values) // they are plain data
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:12])
}

// identify names this restore, and each of its sources, for the target's records. A source's name does not depend on which
// other sources are restored with it.
func (x *restoration) identify(definitions []byte) {
	whole := digest(x.manifest.Cluster, x.manifest.Created, definitions)
	x.id = digest(whole, x.Vhost, x.Queues, x.Replace, x.Append)
	for i, s := range x.manifest.Sources {
		x.names = append(x.names, digest(whole, s, x.bytes[i]))
	}
}

// readProgress finds out what earlier runs have done. An interrupted restore continues, and so does every --append, which
// must not add the same messages twice. Any other restore begins anew, because people repeat one to reset a system.
func (x *restoration) readProgress() (err error) {
	x.progress, err = ReadProgress(x.Run)
	if err != nil {
		return err
	}
	x.isRepeat = slices.ContainsFunc(x.progress.Holds, func(h meta.Hold) bool { return h.Restore == x.id })
	trustsLoads := !x.Again && !x.Replace && (x.isRepeat || x.Append)
	loads := x.progress.loads()
	x.loaded = make([]loadAt, len(x.names))
	for i, name := range x.names {
		load, exists := loads[name]
		switch {
		case exists && trustsLoads:
			x.loaded[i] = load
		case exists:
			x.stale = append(x.stale, name)
		}
	}
	return nil
}

// lacks reports whether the target has yet to get blocks of the source with an index in the manifest.
func (x *restoration) lacks(i int) bool { return x.takes(i) && x.loaded[i].Bytes < x.bytes[i] }

// isDone reports whether an earlier --append of the same archive has finished. A retired queue does not count, because it
// ends, with its record, as soon as it has delivered its dead letters.
func (x *restoration) isDone() bool {
	began := false
	for i, s := range x.manifest.Sources {
		if x.lacks(i) && !importer.IsRetiredSource(s) {
			return false
		}
		began = began || x.loaded[i].Bytes > 0
	}
	return began && !x.isRepeat && !(x.progress.LinksPaused && x.restoresDefinitions())
}

// checkWhole fails unless the target says that it has every block. A queue that was purged or deleted meanwhile has lost its record.
func (x *restoration) checkWhole() error {
	var progress Progress
	err := importer.Persist(x.Ctx, func() (err error) {
		progress, err = ReadProgress(x.Run)
		return err
	})
	if err != nil {
		return err
	}
	loads := progress.loads()
	var short []string
	for i, s := range x.manifest.Sources {
		if x.lacks(i) && loads[x.names[i]].Bytes < x.bytes[i] {
			short = append(short, fmt.Sprintf("%s was purged or deleted during the restore, and lacks messages of the archive", s))
		}
	}
	if len(short) > 0 {
		return errors.New(firstLines(short))
	}
	return nil
}
