package archive

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
)

// ErrIncomplete means that an archive is valid, but says that its backup failed.
var ErrIncomplete = errors.New("the backup failed")

// Reader reads an archive. What it returns is verified only once Next has returned io.EOF.
type Reader struct {
	Manifest    Manifest
	Definitions []byte
	// Unreadable and Expired count, by source, the messages that the backup lacks because they were damaged,
	// and because they left a stream meanwhile. They are set at the end.
	Unreadable, Expired map[int]int64
	// Bytes has, by source, the size of the blocks that have been read. The bodies of their messages take no more than that.
	Bytes []int64
	// Largest has, by source, the size of the largest of those blocks.
	Largest []int

	from     io.Reader
	tar      *tar.Reader
	content  bytes.Buffer // of the current member
	checksum uint32       // of the members before the summary
	found    []int64      // messages so far, by source
	messages []Message
}

// Block is a part of one source's messages.
type Block struct {
	Source   int    // index in Manifest.Sources
	Messages int    // number of messages, without remembered keys
	Data     []byte // valid until the next call of Next
}

// NewReader reads the manifest and the definitions.
func NewReader(from io.Reader) (*Reader, error) {
	r := &Reader{from: from, tar: tar.NewReader(from)}
	if err := r.expect(manifestName); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(r.content.Bytes(), &r.Manifest); err != nil {
		return nil, fmt.Errorf("%s: %w", manifestName, err)
	}
	if r.Manifest.Format < plainFormat || r.Manifest.Format > incrementFormat {
		return nil, fmt.Errorf("it has format %d, and this version of amqpd reads formats up to %d", r.Manifest.Format, incrementFormat)
	}
	if err := r.expect(definitionsName); err != nil {
		return nil, err
	}
	r.Definitions, r.found = bytes.Clone(r.content.Bytes()), make([]int64, len(r.Manifest.Sources))
	r.Bytes, r.Largest = make([]int64, len(r.Manifest.Sources)), make([]int, len(r.Manifest.Sources))
	return r, nil
}

// Next returns the next block. After the last one it verifies the archive, and returns io.EOF if it is
// complete.
func (r *Reader) Next() (b Block, err error) {
	name, err := r.read()
	switch {
	case err != nil:
		return b, err
	case name == summaryName:
		return b, r.verify()
	}
	var number int
	if _, err := fmt.Sscanf(name, blockName, &b.Source, &number); err != nil || b.Source < 0 || b.Source >= len(r.found) {
		return b, fmt.Errorf("unexpected member %q", name)
	}
	b.Data = r.content.Bytes()
	if r.Manifest.Increment != nil { // its blocks have other forms, and the standby counts what is in them
		return b, nil
	}
	if r.Manifest.Sources[b.Source].Stream {
		_, b.Messages, err = ParseItems(b.Data)
	} else {
		r.messages, err = Parse(r.messages[:0], b.Data)
		b.Messages = len(slices.DeleteFunc(r.messages, func(m Message) bool { return m.Remembered() }))
	}
	if err != nil {
		return b, fmt.Errorf("%s: %w", name, err)
	}
	r.found[b.Source] += int64(b.Messages)
	r.Bytes[b.Source] += int64(len(b.Data))
	r.Largest[b.Source] = max(r.Largest[b.Source], len(b.Data))
	return b, nil
}

// verify compares the archive with its summary, and returns io.EOF if they match.
func (r *Reader) verify() error {
	var s summary
	if err := json.Unmarshal(r.content.Bytes(), &s); err != nil {
		return fmt.Errorf("%s: %w", summaryName, err)
	}
	switch {
	case s.Checksum != r.checksum:
		return errors.New("its checksum is wrong")
	case s.Error != "":
		return fmt.Errorf("%w: %s", ErrIncomplete, s.Error)
	}
	for i, source := range r.Manifest.Sources {
		if r.Manifest.Increment == nil && r.found[i]+s.Unreadable[i]+s.Expired[i] != source.Messages {
			return fmt.Errorf("it has %d of the %d messages of %s", r.found[i], source.Messages, source)
		}
	}
	maps.DeleteFunc(s.Unreadable, func(source int, _ int64) bool { return source < 0 || source >= len(r.found) })
	maps.DeleteFunc(s.Expired, func(source int, _ int64) bool { return source < 0 || source >= len(r.found) })
	r.Unreadable, r.Expired = s.Unreadable, s.Expired
	// A decompressor verifies its own checksum only when it is read to the end.
	if _, err := io.Copy(io.Discard, r.from); err != nil {
		return truncated(err)
	}
	return io.EOF
}

// expect reads the next member, which must have the given name.
func (r *Reader) expect(want string) error {
	name, err := r.read()
	if err == nil && name != want {
		return fmt.Errorf("it has %q in place of %s", name, want)
	}
	return err
}

// read reads the next member into content. The buffer grows with the data, not with the announced size.
func (r *Reader) read() (name string, err error) {
	h, err := r.tar.Next()
	if err != nil {
		return "", truncated(err)
	}
	if h.Size > MaxBlock {
		return "", fmt.Errorf("member %q has %d bytes", h.Name, h.Size)
	}
	r.content.Reset()
	if _, err := r.content.ReadFrom(r.tar); err != nil {
		return "", truncated(err)
	}
	if h.Name != summaryName {
		r.checksum = extend(r.checksum, h.Name, r.content.Bytes())
	}
	return h.Name, nil
}

var errTruncated = errors.New("it is truncated")

// truncated keeps an early end of the input from being taken for the end of the archive.
func truncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errTruncated
	}
	return err
}
