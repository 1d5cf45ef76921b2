package disk

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/kv"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const (
	ratesFile = "history/rates.db"
	auditFile = "history/audit.db"
)

// trail is the response to GET /api/audit.
type trail struct {
	Problem string
	Records []json.RawMessage
}

func searchTrail(t *testing.T, n *node.Node, query string) (found trail) {
	t.Helper()
	if err := json.Unmarshal(n.Ask("GET", "/api/audit?limit=1000&"+query, ""), &found); err != nil {
		t.Fatal(err)
	}
	return found
}

// publishedOver returns the publishes that a queue's chart shows for the last ten minutes, and its
// current publish counter.
func publishedOver(t *testing.T, n *node.Node, queue string) (chart, counter int) {
	t.Helper()
	var q struct {
		Stats struct {
			Publish int
			Details struct{ Samples []struct{ Sample int } } `json:"publish_details"`
		} `json:"message_stats"`
	}
	if err := json.Unmarshal(n.Ask("GET", "/api/queues/%2F/"+queue+"?msg_rates_age=600&msg_rates_incr=5", ""), &q); err != nil {
		t.Fatal(err)
	}
	if s := q.Stats.Details.Samples; len(s) > 0 {
		chart = s[0].Sample - s[len(s)-1].Sample
	}
	return chart, q.Stats.Publish
}

// useQueues declares count queues, named prefix-0 and so on, and publishes a message to each.
func useQueues(t *testing.T, n *node.Node, prefix string, count int) {
	t.Helper()
	names := make([]string, count)
	for i := range names {
		names[i] = fmt.Sprint(prefix, "-", i)
	}
	n.DeclareQueues(names)
	ch := n.Channel()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for i, name := range names {
		c, err := ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(name)})
		if err != nil || i == count-1 && !c.Wait() {
			t.Fatalf("publish: %v", err)
		}
	}
}

// awaitSaved waits until a running node's database file contains a key and value that match.
func awaitSaved(t *testing.T, path string, match func(key, value []byte) bool) {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "copy.db")
	must.Eventually(t, path+" is written", func() (found bool) {
		content, _ := os.ReadFile(path)
		db := kv.New(copied, kv.Options{})
		defer db.Close()
		_ = os.WriteFile(copied, content, 0o600)
		_ = db.Ascend(nil, func(key, value []byte) bool { found = match(key, value); return !found })
		return found
	})
}

func TestHistorySurvivesKillAndEndsWithReset(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, small()...)
	useQueues(t, n, "kept", 1)
	awaitSaved(t, filepath.Join(n.Data(), ratesFile), func(key, _ []byte) bool { return key[0] == 'q' })
	awaitSaved(t, filepath.Join(n.Data(), auditFile), func(_, value []byte) bool { return bytes.Contains(value, []byte("kept-0")) })
	n.Kill()
	n.Restart()
	if chart, counter := publishedOver(t, n, "kept-0"); chart != 1 || counter != 0 {
		t.Errorf("after a kill the chart shows %d messages and the counter %d, want 1 and 0", chart, counter)
	}
	if found := searchTrail(t, n, "text=kept-0"); len(found.Records) != 1 {
		t.Errorf("after a kill the trail has %s", found.Records)
	}
	for _, command := range []string{"stop_app", "reset", "start_app"} {
		if out, code := amqpd.Run(t, "ctl", "--data-dir", n.Data(), command); code != 0 {
			t.Fatalf("%s: %s", command, out)
		}
	}
	n.Stop()
	n.Restart()
	n.DeclareQueues([]string{"kept-0"}) // gets the same ID as before
	if chart, _ := publishedOver(t, n, "kept-0"); chart != 0 || len(searchTrail(t, n, "text=kept-0").Records) != 1 {
		t.Errorf("history has outlived a reset: the chart shows %d messages", chart)
	}
}

// boltDamage lists ways in which disk errors, power cuts and copying a running node can damage a bbolt
// file.
var boltDamage = []struct {
	name   string
	damage func(p []byte, page int, rnd *rand.Rand) []byte
}{
	{"a page points to itself", func(p []byte, _ int, _ *rand.Rand) []byte {
		for at := 2 * boltPage; at < len(p); at += boltPage {
			if binary.NativeEndian.Uint16(p[at+8:]) == 1 { // a branch page: make it its own first child
				copy(p[at+24:], p[at:at+8])
			}
		}
		return p
	}},
	{"cut short", func(p []byte, page int, rnd *rand.Rand) []byte { return p[:page+rnd.IntN(2)*rnd.IntN(boltPage)] }},
	{"bits flipped", func(p []byte, _ int, rnd *rand.Rand) []byte {
		for range 1 + rnd.IntN(20) {
			p[rnd.IntN(len(p))] ^= 1 << rnd.IntN(8)
		}
		return p
	}},
	{"a page's head overwritten", func(p []byte, page int, rnd *rand.Rand) []byte {
		p[page+rnd.IntN(48)] = byte(rnd.Uint32())
		return p
	}},
	{"a page zeroed", func(p []byte, page int, _ *rand.Rand) []byte { clear(p[page:][:boltPage]); return p }},
	{"a page in the wrong place", func(p []byte, page int, rnd *rand.Rand) []byte {
		copy(p[page+8:page+boltPage], p[rnd.IntN(len(p)/boltPage)*boltPage+8:])
		return p
	}},
	{"a sector of noise", func(p []byte, page int, rnd *rand.Rand) []byte {
		for i, at := 0, page+512*rnd.IntN(8); i < 512; i++ {
			p[at+i] = byte(rnd.Uint32())
		}
		return p
	}},
	{"the freelist names another page", func(p []byte, page int, _ *rand.Rand) []byte {
		for at := 2 * boltPage; at < len(p); at += boltPage {
			if binary.NativeEndian.Uint16(p[at+8:]) == 0x10 {
				binary.NativeEndian.PutUint64(p[at+16:], uint64(page/boltPage))
			}
		}
		return p
	}},
}

var boltPage = os.Getpagesize()

// TestDamagedHistory starts a node on HISTORY_FILES data directories, each with one damaged history
// file.
func TestDamagedHistory(t *testing.T) {
	t.Parallel()
	const queues = 200
	begin, first := time.Now(), amqpd.Start(t, small()...)
	useQueues(t, first, "a", queues)
	first.Stop()
	first.Restart() // so that each file has free pages and an older version
	useQueues(t, first, "b", queues)
	must.Eventually(t, "the time of the stop's last sample has come", func() bool { chart, _ := publishedOver(t, first, "a-7"); return chart == 1 })
	records := searchTrail(t, first, "").Records
	first.Stop()

	setAside, files := 0, node.Setting(t, "HISTORY_FILES", 6)
	for seed := range files {
		rnd, file, h := rand.New(rand.NewPCG(seed, 13)), []string{ratesFile, auditFile}[seed%2], boltDamage[seed/2%uint64(len(boltDamage))]
		t.Run(fmt.Sprint(seed, " ", filepath.Base(file), " ", h.name), func(t *testing.T) {
			data := (&stored{data: first.Data()}).copy(t).data
			change(t, filepath.Join(data, file), func(p []byte) []byte {
				p = p[:(len(bytes.TrimRight(p, "\x00"))+boltPage-1)/boltPage*boltPage] // drop the unused pages
				return h.damage(p, rnd.IntN(len(p)/boltPage)*boltPage, rnd)
			})
			said, code := amqpd.Run(t, "check", "--data-dir", data)
			n := amqpd.StartAt(t, data, small()...)
			if d, ok, err := n.Channel().Get("a-7", true); !ok || string(d.Body) != "a-7" {
				t.Fatalf("the message is gone: %v", err)
			}
			left := searchTrail(t, n, "").Records
			if len(left) > len(records) || !slices.EqualFunc(left, records[len(records)-len(left):], func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
				t.Errorf("the trail has records that were never written")
			}
			if file != auditFile && len(left) != len(records) {
				t.Errorf("the trail has %d records of %d", len(left), len(records))
			}
			chart, _ := publishedOver(t, n, "a-7")
			if mayBeGone := file == ratesFile || time.Since(begin) > 9*time.Minute; chart != 1 && (chart != 0 || !mayBeGone) {
				t.Errorf("the chart shows %d messages", chart)
			}
			useQueues(t, n, "later", queues)
			n.Stop()
			_, err := os.Stat(filepath.Join(data, file+".damaged"))
			if aside := err == nil; code != 0 || aside != strings.Contains(said, file) {
				t.Errorf("set aside: %t; check had ended with %d and said: %s", aside, code, said)
			} else if aside {
				setAside++
			}
			n.Restart()
			if found := searchTrail(t, n, "text=later-"); len(found.Records) != queues || found.Problem != "" || strings.Contains(n.Log(), "set aside") {
				t.Errorf("%d later records of %d: %s", len(found.Records), queues, found.Problem)
			}
			if _, ok, err := n.Channel().Get("later-7", true); !ok {
				t.Errorf("a later message is gone: %v", err)
			}
			n.Stop()
		})
	}
	if t.Logf("%d of %d files were set aside", setAside, files); setAside == 0 {
		t.Error("no damage was noticed")
	}
}

func TestHistoryThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	if err := os.WriteFile(filepath.Join(data, "history"), nil, 0o600); err != nil { // permissions would not stop root
		t.Fatal(err)
	}
	n := amqpd.StartAt(t, data, small()...)
	useQueues(t, n, "q", 1)
	if found := searchTrail(t, n, "text=q-0"); len(found.Records) != 1 || !strings.Contains(found.Problem, "audit.db") {
		t.Errorf("the trail has %s and the problem %q", found.Records, found.Problem)
	}
	n.Stop()
}

// On a nearly full disk, history leaves the remaining space to the message store, and catches up when
// space is freed.
func TestHistoryOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk := mount(t)
	n := amqpd.StartAt(t, filepath.Join(disk, "data"), small("--disk-free-limit", "0")...)
	useQueues(t, n, "before", 1)
	filler := fill(t, disk, 4<<20)
	useQueues(t, n, "during", 1)
	must.Eventually(t, "the trail reports the full disk", func() bool { return strings.Contains(searchTrail(t, n, "").Problem, "MiB free") })
	remove(t, filler)
	n.Stop()
	n.Restart()
	if found := searchTrail(t, n, "action=queue"); len(found.Records) != 2 || found.Problem != "" {
		t.Errorf("the trail has %s and the problem %q", found.Records, found.Problem)
	}
}
