package archive

import (
	"archive/tar"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"
)

// Writer writes an archive. It is not safe for concurrent use.
type Writer struct {
	tar     *tar.Writer
	created time.Time
	blocks  int
	summary summary
}

// NewWriter starts an archive.
func NewWriter(to io.Writer, m Manifest, definitions []byte) (*Writer, error) {
	m.Format = plainFormat
	if slices.ContainsFunc(m.Sources, func(s Source) bool { return s.Stream }) {
		m.Format = streamsFormat
	}
	if m.Details {
		m.Format = detailsFormat
	}
	if slices.ContainsFunc(m.Sources, func(s Source) bool { return s.Retained }) {
		m.Format = retainedFormat
	}
	if m.StateOnly || slices.ContainsFunc(m.Sources, func(s Source) bool { return s.Wills || s.Sessions }) {
		m.Format = clientsFormat
	}
	if m.Increment != nil {
		m.Format = incrementFormat
	}
	w := &Writer{tar: tar.NewWriter(to), created: m.Created.Truncate(time.Second)}
	if err := w.addJSON(manifestName, m); err != nil {
		return nil, err
	}
	return w, w.add(definitionsName, definitions)
}

// Block adds a block of messages for a source of the manifest.
func (w *Writer) Block(source int, block []byte) error {
	w.blocks++
	return w.add(fmt.Sprintf(blockName, source, w.blocks), block)
}

// Unreadable records that n messages of a source are left out.
func (w *Writer) Unreadable(source int, n int64) {
	if w.summary.Unreadable == nil {
		w.summary.Unreadable = map[int]int64{}
	}
	w.summary.Unreadable[source] += n
}

// Expired records that n messages of a stream were removed before they could be read.
func (w *Writer) Expired(source int, n int64) {
	if w.summary.Expired == nil {
		w.summary.Expired = map[int]int64{}
	}
	w.summary.Expired[source] += n
}

// Close ends the archive. If failure is not nil, readers refuse the archive and give that as the reason.
func (w *Writer) Close(failure error) error {
	if failure != nil {
		w.summary.Error = failure.Error()
	}
	if err := w.addJSON(summaryName, w.summary); err != nil {
		return err
	}
	return w.tar.Close()
}

func (w *Writer) addJSON(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return w.add(name, text)
}

func (w *Writer) add(name string, content []byte) error {
	w.summary.Checksum = extend(w.summary.Checksum, name, content)
	if err := w.tar.WriteHeader(&tar.Header{Name: name, Size: int64(len(content)), Mode: 0o600, ModTime: w.created}); err != nil {
		return err
	}
	_, err := w.tar.Write(content)
	return err
}

// extend adds a member to a checksum.
func extend(sum uint32, name string, content []byte) uint32 {
	return crc32.Update(crc32.Update(sum, castagnoli, []byte(name)), castagnoli, content)
}
