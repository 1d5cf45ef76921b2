package restore

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/definitions/importplan"
)

// A retired queue on the target takes no messages, ignores a purge, and may end at any moment. Its name is only a number,
// which another cluster may have given to another queue. So a restore always declares the archive's retired queues anew,
// under names that are free.

// nameSuffix is appended to the name of a retired queue until the name is free.
const nameSuffix = "+"

// retiredOrigin is what a retired queue has in common with its restored copies.
type retiredOrigin struct{ vhost, numberedName, declaredName string }

func originOf(q importplan.Queue) retiredOrigin {
	return retiredOrigin{q.Vhost, strings.TrimRight(q.Name.Name, nameSuffix), q.DeclaredName()}
}

// archivedRetired is a retired queue of the archive.
type archivedRetired struct {
	source     *archive.Source
	definition object
}

// planRetired finds the target's copies of the archive's retired queues, and renames the latter in the definitions
// and the manifest. It leaves out those without messages.
func (x *restoration) planRetired(definitions object, target *importplan.Target) {
	sources := map[importplan.Name]*archive.Source{}
	begun := map[*archive.Source]string{} // the names under which an earlier run has loaded them
	isBegun := map[queueKey]bool{}
	for i, s := range x.manifest.Sources {
		if importer.IsRetiredSource(s) && s.Messages > 0 {
			sources[importplan.Name{Vhost: s.Vhost, Name: s.Name}] = &x.manifest.Sources[i]
		}
		if importer.IsRetiredSource(s) && x.loaded[i].Bytes > 0 {
			name := x.loaded[i].object.Name
			begun[&x.manifest.Sources[i]], isBegun[queueKey{s.Vhost, name}] = name, true
		}
	}
	var archived []archivedRetired
	origins := map[retiredOrigin]bool{}
	queues, _ := definitions["queues"].([]any)
	definitions["queues"] = slices.DeleteFunc(queues, func(item any) bool {
		definition, _ := item.(map[string]any)
		q := importplan.QueueOf(definition)
		if sources[q.Name] == nil {
			return importer.IsRetired(q.Name.Name)
		}
		archived = append(archived, archivedRetired{sources[q.Name], definition})
		origins[originOf(q)] = true
		return false
	})

	taken := map[queueKey]bool{}
	for _, q := range target.Queues {
		if !importer.IsRetired(q.Name.Name) {
			continue
		}
		key, isCopy := queueKey{q.Vhost, q.Name.Name}, origins[originOf(q)]
		if isCopy && !isBegun[key] {
			x.retiredCopies = append(x.retiredCopies, key)
		}
		taken[key] = !isCopy || !x.Replace
	}
	for _, a := range archived {
		for taken[queueKey{a.source.Vhost, a.source.Name}] {
			a.source.Name += nameSuffix
		}
		a.source.Name = cmp.Or(begun[a.source], a.source.Name)
		taken[queueKey{a.source.Vhost, a.source.Name}] = true
		a.definition["name"] = a.source.Name
	}
}

// replaceRetired deletes the target's copies of the archive's retired queues, and declares the archive's. It must come
// before the purge of the other queues, which the copies would fill again.
func (x *restoration) replaceRetired(definitions []byte) error {
	if len(x.retiredCopies) == 0 {
		return nil
	}
	for _, key := range x.retiredCopies {
		err := x.call(x.Ctx, http.MethodDelete, nodeclient.Path("queues", key.vhost, key.name), nil, nil)
		if err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) { // it may have delivered its last dead letter
			return fmt.Errorf("cannot delete %s: %w", key, err)
		}
	}
	return x.importDefinitions(x.Ctx, definitions)
}
