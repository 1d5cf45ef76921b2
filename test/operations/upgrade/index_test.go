package upgrade

import (
	"fmt"
	"path/filepath"
	"testing"

	"amqpd/test/internal/must"
)

// indexData is a directory of 0.7.0 whose index runs have been merged. The queue "kept" has lost its first messages since
// then, and the queue "deleted" is gone, although the merged run still lists the messages of both.
const indexData = "testdata/format-6-0.7.0-index.tar.gz"

const (
	indexBurst   = 40  // messages of "kept" between two of "deleted"
	indexed      = 800 // messages that were published to "kept"
	indexSettled = 50  // of those, the first ones were acknowledged
)

var tinySegments = []string{"--segment-size", "64KiB"}

// indexRuns returns how many index runs a directory has, and how many the store has written in all.
func indexRuns(t *testing.T, data string) (present, written int) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(data, "*", "*.idx"))
	must.OK(t, err)
	for _, name := range names {
		var number int
		_, err := fmt.Sscanf(filepath.Base(name), "%x.idx", &number)
		must.OK(t, err)
		written = max(written, number)
	}
	return len(names), written
}

// TestMakeMergedIndex records indexData.
func TestMakeMergedIndex(t *testing.T) {
	n := released(t).Start(t, tinySegments...)
	n.DeclareQueuesOfType("classic", []string{"kept", "deleted"})
	for from := 0; from < indexed; from += indexBurst {
		_, before := indexRuns(t, n.Data())
		publishBurst(t, n, "deleted", from, from+1)
		publishBurst(t, n, "kept", from, from+indexBurst)
		must.Eventually(t, "the burst is indexed", func() bool {
			_, written := indexRuns(t, n.Data())
			return written > before
		})
	}
	// Nothing has been settled so far, so only a merge can have removed a run.
	if present, written := indexRuns(t, n.Data()); present > written/2 {
		t.Fatalf("%d of %d runs are left", present, written)
	}
	ch := n.Channel()
	for range indexSettled {
		_, _, err := ch.Get("kept", true)
		must.OK(t, err)
	}
	_, err := ch.QueueDelete("deleted", false, false, false)
	must.OK(t, err)
	n.Kill()
	pack(t, n.Data(), indexData)
}

func TestReleasedMergedIndexOpens(t *testing.T) {
	t.Parallel()
	data := unpack(t, indexData)
	if present, written := indexRuns(t, data); present == 0 || present > written/2 {
		t.Fatalf("the recording has %d of %d runs, so it shows no merge", present, written)
	}
	n := amqpd.StartAt(t, data, tinySegments...)
	n.DeclareQueuesOfType("classic", []string{"deleted"})
	n.Stop()
	undamaged(t, amqpd, n)
	n.Restart()
	var want []int
	for i := indexSettled; i < indexed; i++ {
		want = append(want, i)
	}
	expectMessages(t, n, "kept", want)
	expectMessages(t, n, "deleted", nil)
}
