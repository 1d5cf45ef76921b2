package store

import (
	"bytes"
	"path/filepath"

	"amqpd/store/permuted"
)

// unsort repairs a sorted segment by replacing it with a plain one, in which the damaged ranges are blank. In place,
// the repair would need an intact table, and a write for each extent. It reports false if the file is not sorted.
func (r *repairer) unsort(file string, found []Damage) (bool, error) {
	path := filepath.Join(r.o.Dir, filepath.FromSlash(file))
	f, err := openWhole(r.o.FS, path)
	if err != nil {
		return false, ignoreMissing(err)
	}
	defer f.Close()
	sorted, is := f.(*permuted.File)
	if !is {
		return false, nil
	}
	size, _ := sorted.Size() // it is in the head
	plain := make([]byte, size)
	if _, err := sorted.ReadAt(plain, 0); err != nil {
		return true, err
	}
	id, _ := parseSegmentName(filepath.Base(file))
	for _, d := range found {
		if d.File == file && d.remedy == blankOut && d.To <= size && d.To-d.From >= recordHeaderSize {
			putBlank(plain[d.From:d.To], id, uint32(d.From))
		}
	}
	saved, err := r.aside.save(file, 0, sorted.Loaded())
	if err != nil {
		return true, err
	}
	r.say("%s: saved in %s, and rewritten without the damage", file, saved)
	return true, writeFile(r.o.FS, path, bytes.NewReader(plain))
}
