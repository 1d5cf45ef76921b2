package archive

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var sample = []Message{
	{Payload: []byte("first")},
	{Payload: []byte("second"), Time: 1 << 42, Deliveries: 65535, Redelivered: true},
	{Payload: bytes.Repeat([]byte("third"), 200)},
}

func blockOf(list []Message) (block []byte) {
	for i := range list {
		block = list[i].Append(block)
	}
	return block
}

// write returns an archive whose two sources get sample[:2] and sample[2:].
func write(t *testing.T, announced int64, finish func(*Writer) error) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, Manifest{Created: time.Unix(1e9, 0).UTC(), Sources: []Source{
		{Vhost: "/", Name: "q", Messages: announced}, {Vhost: "/", Name: "x", Exchange: true, Messages: 1},
	}}, []byte(`{"users":[]}`))
	if err == nil {
		err = errors.Join(w.Block(0, blockOf(sample[:1])), w.Block(1, blockOf(sample[2:])), w.Block(0, blockOf(sample[1:2])), finish(w))
	}
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func complete(w *Writer) error { return w.Close(nil) }

type contents struct {
	manifest    Manifest
	definitions string
	messages    map[int][]Message
	unreadable  map[int]int64
}

func read(file []byte) (c contents, err error) {
	r, err := NewReader(bytes.NewReader(file))
	if err != nil {
		return c, err
	}
	c = contents{manifest: r.Manifest, definitions: string(r.Definitions), messages: map[int][]Message{}}
	for {
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			c.unreadable = r.Unreadable
			return c, nil
		}
		if err != nil {
			return c, err
		}
		c.messages[b.Source], _ = Parse(c.messages[b.Source], bytes.Clone(b.Data))
	}
}

func TestRoundTrip(t *testing.T) {
	got, err := read(write(t, 2, complete))
	want := map[int][]Message{0: sample[:2], 1: sample[2:]}
	if err != nil || !reflect.DeepEqual(got.messages, want) || got.definitions != `{"users":[]}` || got.manifest.Messages() != 3 {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Only tar's padding may be cut or changed without an error, and then the contents are the same.
func TestDamageIsFound(t *testing.T) {
	file := write(t, 2, complete)
	want, _ := read(file)
	for i := range file {
		flipped := slices.Clone(file)
		flipped[i] ^= 1 << (i % 8)
		for what, damaged := range map[string][]byte{"cut": file[:i], "changed": flipped} {
			if got, err := read(damaged); err == nil && !reflect.DeepEqual(got, want) {
				t.Fatalf("%s at byte %d, the archive reads as %+v", what, i, got)
			}
		}
	}
	if _, err := read(file[:bytes.Index(file, []byte(summaryName))]); !errors.Is(err, errTruncated) {
		t.Errorf("without the summary: %v", err)
	}
}

func TestSummary(t *testing.T) {
	_, err := read(write(t, 2, func(w *Writer) error { return w.Close(errors.New("a node died")) }))
	if !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "a node died") {
		t.Errorf("a failed backup: %v", err)
	}
	if _, err := read(write(t, 3, complete)); err == nil || !strings.Contains(err.Error(), "2 of the 3 messages of queue 'q'") {
		t.Errorf("a missing message: %v", err)
	}
	got, err := read(write(t, 3, func(w *Writer) error { w.Unreadable(0, 1); return w.Close(nil) }))
	if err != nil || got.unreadable[0] != 1 {
		t.Errorf("an unreadable message: %v, %v", got.unreadable, err)
	}
	later := bytes.Replace(write(t, 2, complete), []byte(`"format":1`), []byte(`"format":7`), 1)
	if _, err := read(later); err == nil || !strings.Contains(err.Error(), "format 7") {
		t.Errorf("a later format: %v", err)
	}
}

var detailed = []Message{
	{Payload: []byte("all"), Time: 9, Redelivered: true, Due: 1e12, Key: [16]byte{1, 15: 2}, State: Committed},
	{Payload: []byte("plain")},
	{Payload: []byte("undecided"), Key: [16]byte{3}, State: Prepared},
}

func TestDetails(t *testing.T) {
	if got, err := Parse(nil, blockOf(detailed)); err != nil || !reflect.DeepEqual(got, detailed) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := Parse(nil, blockOf([]Message{{State: Prepared}})); err == nil {
		t.Error("an undecided message without an ID is accepted")
	}
	var file bytes.Buffer
	if _, err := NewWriter(&file, Manifest{Details: true}, nil); err != nil || !strings.Contains(file.String(), `"format":3`) {
		t.Errorf("an older release would not refuse the archive at once: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(blockOf(sample))
	f.Add(blockOf(detailed))
	f.Fuzz(func(t *testing.T, block []byte) {
		list, err := Parse(nil, block)
		if err != nil {
			return
		}
		if again, err := Parse(nil, blockOf(list)); err != nil || !reflect.DeepEqual(again, list) {
			t.Errorf("%v became %v, %v", list, again, err)
		}
	})
}

func FuzzParseItems(f *testing.F) {
	f.Add(Item{Offset, 7, []byte("group")}.Append(Item{Chunk, 2, []byte("record")}.Append(nil)))
	f.Fuzz(func(t *testing.T, block []byte) {
		items, messages, err := ParseItems(block)
		if err != nil {
			return
		}
		var again []byte
		for _, it := range items {
			again = it.Append(again)
		}
		if got, n, err := ParseItems(again); err != nil || n != messages || !reflect.DeepEqual(got, items) {
			t.Errorf("%v became %v, %v", items, got, err)
		}
	})
}

func TestParse_StatesFitTheirMessages(t *testing.T) {
	for state := range RolledBack + 2 {
		for _, c := range []struct {
			Message
			valid []State
		}{
			{Message{Payload: []byte("m")}, []State{Plain}},
			{Message{Payload: []byte("m"), Key: [16]byte{1}}, []State{Plain, Prepared, Cancellable, Committed}},
			{Message{Key: [16]byte{1}}, []State{Plain, Committed, RolledBack}},
		} {
			c.State = state
			if _, err := Parse(nil, c.Append(nil)); (err == nil) != slices.Contains(c.valid, state) {
				t.Errorf("%+v: %v", c.Message, err)
			}
		}
	}
}
