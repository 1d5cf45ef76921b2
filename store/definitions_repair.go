package store

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/varint"
)

// newDefinitions rebuilds one or both damaged definitions files.
func (r *repairer) newDefinitions(c *checker) error {
	t := &c.s.definitions.table
	if t.intact() {
		return nil // already repaired along with the other file
	}
	lost := t.best().damaged != nil
	var cs []Change
	var reach LSN
	if lost {
		var err error
		if cs, reach, err = r.salvage(c); err != nil {
			return err
		}
	}
	for i := range t.files {
		if t.files[i].damaged != nil {
			if err := r.putAside(t.files[i].name); err != nil {
				return err
			}
		}
	}
	if !lost {
		r.say("definitions: rebuilt the damaged file from its copy")
		return t.apply(nil, t.position())
	}
	r.say("definitions: %d recovered", len(cs))
	*t = newDefinitionsTable(r.o.FS, r.o.Dir)
	return t.apply(cs, reach)
}

// salvage collects the latest intact value of each key from both files and the log. It also returns
// the LSN that the values cover.
func (r *repairer) salvage(c *checker) (cs []Change, reach LSN, err error) {
	found := map[string]salvaged{}
	reach = max(c.folded, 1)
	for _, f := range c.s.definitions.table.files {
		has, err := salvageFile(r.o.FS, filepath.Join(r.o.Dir, f.name), found)
		if err != nil {
			return nil, 0, err
		}
		reach = max(reach, has)
	}
	for _, p := range c.s.definitions.pending {
		for _, change := range p.changes {
			keepLatest(found, change.Key, salvaged{reach: p.lsn, at: -1, value: change.Value})
		}
	}
	for key, s := range found {
		if s.value != nil {
			cs = append(cs, Change{key, s.value})
		}
	}
	slices.SortFunc(cs, func(a, b Change) int { return strings.Compare(a.Key, b.Key) })
	return cs, reach, nil
}

// salvaged is a value found for a key in a run or in the log.
type salvaged struct {
	reach LSN // LSN of the run or of the record's end; 0 if damage hides it
	at    int // file offset, where higher is newer; -1 for the log
	value []byte
}

// keepLatest stores s in found unless a newer value for key is already there.
func keepLatest(found map[string]salvaged, key string, s salvaged) {
	known, ok := found[key]
	later := s.at >= known.at
	if s.reach != known.reach && s.reach != 0 && known.reach != 0 {
		later = s.reach > known.reach
	}
	if !ok || later {
		found[key] = s
	}
}

// salvageFile adds the pairs in a file's intact blocks to found, and returns the highest LSN in them.
func salvageFile(fsys disk.FS, path string, found map[string]salvaged) (reach LSN, err error) {
	f, err := disk.Open(fsys, path)
	if err != nil {
		return 0, ignoreMissing(err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	p := make([]byte, size)
	if _, err := disk.ReadAround(f, p, 0); errors.Is(err, disk.ErrUnreadable) {
		return 0, err
	}
	run := LSN(0) // LSN of the current run; 0 if its first block may be damaged
	for at := 0; at+blockHeaderSize <= len(p); {
		h, n := parseBlockHeader(p[at:])
		end := at + blockHeaderSize + n
		if h.typ < blockEnd || h.typ > blockDefinitions || n > blockMax || end > len(p) || !blockIntact(p[at:end]) {
			run = 0
			at++
			continue
		}
		d := varint.NewReader(p[at+blockHeaderSize : end])
		switch h.typ {
		case blockReach:
			run = LSN(d.Uint64())
			reach = max(reach, run)
		case blockDefinitions:
			cs, err := parseDefinitions(d.Rest())
			if err != nil {
				return 0, err
			}
			for _, c := range cs {
				keepLatest(found, c.Key, salvaged{run, at, c.Value})
			}
		}
		at = end
	}
	return reach, nil
}
