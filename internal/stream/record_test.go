package stream

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// sampleEntries has every kind of note, and values that repeat.
func sampleEntries() []Entry {
	data := func(s string) []byte { return append(be.AppendUint32(nil, uint32(len(s))), s...) }
	batch := append([]byte{batchBit | 0x10, 0, 3, 0, 0, 0, 99, 0, 0, 0, 2}, "gz"...)
	return []Entry{
		{Data: data("plain"), Messages: 1},
		{Data: data("a"), Messages: 1, Envelope: []byte("key"), Header: []byte("header"), Filter: []byte("red"), Filtered: true},
		{Data: batch, Messages: 3},
		{Data: data("b"), Messages: 1, Envelope: []byte("key"), Header: []byte("header"), Redelivered: true},
		{Data: data(""), Messages: 1, Envelope: []byte{}, Header: []byte("other"), Filter: []byte{}, Filtered: true},
		{Data: data("last"), Messages: 1},
	}
}

// firstRecord returns the record that a batch of appends makes in a new stream.
func firstRecord(t testing.TB, batch func(w *Writer)) Record {
	t.Helper()
	n := start(t, disk.NewMemoryFS(), Options{})
	l := n.single(1)
	n.write(l, batch)
	r := l.Records(1)
	defer r.Done()
	record, err := r.Next()
	if err != nil {
		t.Fatal(err)
	}
	return slices.Clone(record)
}

func sampleRecord(t testing.TB) Record {
	return firstRecord(t, func(w *Writer) {
		w.SetSequence("producer", 7)
		for _, e := range sampleEntries() {
			w.Add(&e)
		}
	})
}

func TestEntriesComeBackWithTheirNotes(t *testing.T) {
	r, err := ParseRecord(sampleRecord(t))
	if err != nil {
		t.Fatal(err)
	}
	var got []Entry
	for e := range r.Entries() {
		got = append(got, *e)
	}
	if want := sampleEntries(); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if n := bytes.Count(r, []byte("header")); n != 1 {
		t.Errorf("a repeated header is stored %d times", n)
	}
}

func TestChunkHasTheFormatOfTheStreamProtocol(t *testing.T) {
	r := sampleRecord(t)
	var data []byte
	for _, e := range sampleEntries() {
		data = append(data, e.Data...)
	}
	want := be.AppendUint64([]byte{0x50, 0, 0, 6, 0, 0, 0, 8}, uint64(r.Time()))
	want = append(want, make([]byte, 16)...) // epoch and first offset
	want = be.AppendUint32(be.AppendUint32(want, crc32.ChecksumIEEE(data)), uint32(len(data)))
	want = append(append(want, make([]byte, 8)...), data...)
	if !bytes.Equal(r.Chunk(), want) || r.Next() != 8 {
		t.Errorf("got  %x\nwant %x", r.Chunk(), want)
	}
}

func TestEveryByteOfARecordIsChecked(t *testing.T) {
	r := sampleRecord(t)
	for i := range r {
		damaged := slices.Clone(r)
		damaged[i] ^= 0x10
		if _, err := ParseRecord(damaged); err == nil {
			t.Errorf("a change of byte %d is accepted", i)
		}
		if _, err := ParseRecord(r[:i]); err == nil {
			t.Errorf("the first %d bytes are accepted", i)
		}
	}
}

func TestFilters(t *testing.T) {
	for _, values := range []int{1, 8, 100} {
		r := firstRecord(t, func(w *Writer) {
			for i := range values {
				e := plain("")
				e.Filter, e.Filtered = fmt.Append(nil, "value-", i), true
				w.Add(e)
			}
		})
		for i := range values {
			if !r.Matches(NewFilter([]string{"other", fmt.Sprint("value-", i)}, false)) {
				t.Fatalf("a chunk of %d values does not match value %d", values, i)
			}
		}
		wrong := 0
		for i := range 2000 {
			if r.Matches(NewFilter([]string{fmt.Sprint("absent-", i)}, true)) {
				wrong++
			}
		}
		if wrong > 30 {
			t.Errorf("a chunk of %d values matches %d of 2000 others", values, wrong)
		}
	}
	r := sampleRecord(t)
	for _, c := range []struct {
		filter *Filter
		want   string
	}{{nil, "xxxxxx"}, {NewFilter([]string{"red"}, false), ".x...."}, {NewFilter([]string{""}, true), "x.xxxx"}, {NewFilter(nil, true), "x.xxxx"}} {
		var got strings.Builder
		for e := range r.Entries() {
			got.WriteString(map[bool]string{true: "x", false: "."}[c.filter.Matches(e)])
		}
		if got.String() != c.want || !r.Matches(c.filter) {
			t.Errorf("%+v selects %s, want %s", c.filter, &got, c.want)
		}
	}
}

// FuzzRecord gives random parts valid checksums, so that the parsers behind those are reached.
func FuzzRecord(f *testing.F) {
	r := sampleRecord(f)
	f.Add([]byte(r), r.updates(), r.data(), r.notes(), uint8(0), uint16(6), uint32(8))
	f.Fuzz(func(t *testing.T, raw, updates, data, notes []byte, k uint8, entries uint16, messages uint32) {
		d := draft{kind: kind(k), position: 1, entries: int(entries), messages: messages, updates: updates, data: data, notes: notes}
		for _, b := range [][]byte{raw, append(append(d.appendFront(nil), data...), notes...)} {
			c := cursor{file: bytes.NewReader(b), limit: point{9, 9, 0, int64(len(b))}}
			if _, err := c.resync(); err != nil {
				t.Fatal(err)
			}
			c.drop()
			r, err := ParseRecord(b)
			if err != nil {
				continue
			}
			r.Matches(NewFilter([]string{"red"}, false))
			newSet(Options{}).newLog(1).apply(r)
			size, next := headerSize, r.First()
			for e := range r.Entries() {
				size, next = size+len(e.Data), next+uint64(e.Messages)
			}
			if r.kind() == kindChunk && (size != len(r.Chunk()) || next != r.Next()) {
				t.Errorf("the entries have %d bytes and end at offset %d; the chunk says %d and %d", size, next, len(r.Chunk()), r.Next())
			}
		}
	})
}

// sealHead returns a head with the given content and a valid checksum.
func sealHead(content []byte) []byte {
	b := be.AppendUint32([]byte(headMagic), uint32(headFixed+len(content)))
	return append(be.AppendUint32(b, checksum(content)), content...)
}

func sampleHead() *head {
	h := &head{state: state{9, 20, 1000, 18, 1}, previous: 1, previousSize: 500, epochs: []Epoch{{0, 0}, {3, 4}}}
	h.tracking[sequences].set("producer", 5, 12)
	h.tracking[storedOffsets].set("group", 19, 20)
	return h
}

func FuzzHead(f *testing.F) {
	f.Add(sampleHead().encode()[headFixed:])
	f.Fuzz(func(t *testing.T, content []byte) {
		_, _ = parseHead(content)
		h, err := parseHead(sealHead(content))
		if err != nil {
			return
		}
		if again, err := parseHead(h.encode()); err != nil || !bytes.Equal(again.encode(), h.encode()) {
			t.Errorf("%+v comes back as %+v, %v", h, again, err)
		}
	})
}

func FuzzSummary(f *testing.F) {
	f.Add(appendUvarints(nil, 0, 1, 1, 0, 900, 30, 9, 20, 1000, 500), sampleHead().encode()[headFixed:])
	f.Fuzz(func(t *testing.T, list, content []byte) {
		summary := append(slices.Clone(list), sealHead(content)...)
		h := parseSummary(summary)
		if h == nil {
			return
		}
		fsys := disk.NewMemoryFS()
		s := newSet(Options{FS: fsys})
		for _, g := range h.segments {
			file, _ := fsys.Create(s.files.path(1, g.first, segmentSuffix))
			_ = file.Truncate(min(g.end.place, 1000))
		}
		b := rebuild{l: s.newLog(1), files: &s.files}
		if err := b.segments(summary); err != nil || b.l.End() != h.position || b.l.Stats().EndOffset != h.offset {
			t.Errorf("recovery ends at %d, with %v; the summary ends at %d", b.l.End(), err, h.position)
		}
	})
}

func FuzzIndex(f *testing.F) {
	var s slots
	s.add(0, point{5, 50, 1, indexStep})
	s.add(indexStep, point{6, 60, 2, 4 * indexStep})
	f.Add(s.b, uint64(55))
	f.Fuzz(func(t *testing.T, index []byte, offset uint64) {
		from, to := point{position: 1, place: 30}, point{position: 100, place: 1 << 20}
		p := searchIndex(index, from, to, func(p point) bool { return p.offset <= offset })
		if p.offset > offset || p.place < from.place || p.place >= to.place {
			t.Errorf("the search for offset %d gives %+v", offset, p)
		}
	})
}
