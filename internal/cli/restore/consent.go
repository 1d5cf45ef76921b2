package restore

import (
	"errors"
	"hash/maphash"
	"io"
	"net/http"
	"net/url"
	"slices"

	"amqpd/internal/api/archive"
	"amqpd/internal/cli/operation"
)

// Like every command, --replace asks before it loses anything. It loses nothing if the archive has every message that it purges,
// as when the queues are empty, or have not changed since the backup.

// mostCompared limits the messages on the target that are compared with the archive. With more, the command just asks.
const mostCompared = 100_000

// askBeforePurges has the operator agree to --replace, unless that loses no message.
func (x *restoration) askBeforePurges() error {
	if x.Agree == nil || len(x.purges(true)) == 0 {
		return nil
	}
	// With --queue the clients stay connected, and can publish until the moment of the purge.
	x.isUnasked = x.restoresDefinitions() && x.purgeLosesNothing()
	if x.isUnasked {
		return nil
	}
	return x.Agree(x.purges(false))
}

// checkUnasked repeats the comparison of askBeforePurges, once the clients are out.
func (x *restoration) checkUnasked() error {
	if !x.isUnasked || x.purgeLosesNothing() {
		return nil
	}
	return operation.Fail(operation.ExitTimeout, "messages have just arrived that --replace would purge, so nothing was changed. Repeat the command")
}

// purgeLosesNothing compares a backup of the target with the archive. If that fails, the answer is false.
func (x *restoration) purgeLosesNothing() bool {
	total := int64(0)
	for _, q := range x.queues {
		total += q.Messages
	}
	if total > mostCompared {
		return false
	}
	isPurged := map[archive.Source]bool{}
	for s := range x.existing {
		isPurged[withoutCount(s)] = true
	}
	for _, key := range x.retiredCopies {
		isPurged[archive.Source{Vhost: key.vhost, Name: key.name}] = true
	}
	seed := maphash.MakeSeed()
	type message struct {
		source archive.Source
		hash   uint64
	}
	unmatched := map[message]int{}
	count := func(step int) func(archive.Source, []byte) error {
		return func(s archive.Source, block []byte) error {
			s = withoutCount(s)
			if !isPurged[s] {
				return nil
			}
			contents, err := contentsOf(s, block)
			for _, content := range contents {
				m := message{s, maphash.Bytes(seed, content)}
				unmatched[m] += step
				if unmatched[m] <= 0 {
					delete(unmatched, m)
				}
			}
			return err
		}
	}
	err := x.eachBlockOfTarget(count(1))
	if err == nil && len(unmatched) > 0 {
		err = x.eachBlock(count(-1))
	}
	return err == nil && len(unmatched) == 0
}

func withoutCount(s archive.Source) archive.Source {
	s.Messages = 0
	return s
}

// contentsOf returns the messages in a queue's block, or the chunks in a stream's.
func contentsOf(s archive.Source, block []byte) (contents [][]byte, err error) {
	if s.Stream {
		items, _, err := archive.ParseItems(block)
		for _, it := range slices.DeleteFunc(items, func(it archive.Item) bool { return it.Kind != archive.Chunk }) {
			contents = append(contents, it.Data)
		}
		return contents, err
	}
	messages, err := archive.Parse(nil, block)
	for _, m := range slices.DeleteFunc(messages, func(m archive.Message) bool { return m.Remembered() }) {
		contents = append(contents, m.Payload)
	}
	return contents, err
}

// eachBlockOfTarget is eachBlock for a backup of the target.
func (x *restoration) eachBlockOfTarget(use func(archive.Source, []byte) error) error {
	route := "/api/backup"
	if x.Vhost != "" {
		route += "?vhost=" + url.QueryEscape(x.Vhost)
	}
	from, to := io.Pipe()
	go func() { _ = to.CloseWithError(x.Node.Do(x.Ctx, http.MethodGet, route, nil, to)) }() // it never fails
	return errors.Join(x.readBlocks(from, use), from.Close())
}
