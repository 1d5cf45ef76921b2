package differential

import (
	"os"
	"slices"
	"strings"
	"testing"

	"amqpd/test/internal/must"
)

// knownDifference is deliberate. Either its mask hides it, or the operations ask program.avoids and keep clear of it.
type knownDifference struct {
	page, quote string // where the manual lists it
	mask        func(s *session, queue string, message object)
}

const (
	differences = "docs/reference/differences.md"
	amqp10Page  = "docs/reference/amqp10.md"
)

var (
	commitIsAtomic       = &knownDifference{page: differences, quote: "no acknowledgement takes effect"}
	consumersEndTogether = &knownDifference{page: differences, quote: "When several consumers end together"}
	consumersBeforeLimit = &knownDifference{page: differences, quote: "requeued to a full queue first go to consumers"}
	bytesAreBodies       = &knownDifference{page: differences, quote: "counts only bodies"}
	getIsNoConsumer      = &knownDifference{page: differences, quote: "is not a consumer"}
	requeueOrder         = &knownDifference{page: differences, quote: "keeps the order of its deliveries"}
	restartKeepsExcess   = &knownDifference{page: differences, quote: "keeps its excess messages through a restart"}
	commitToDeletedQueue = &knownDifference{page: differences, quote: "was deleted since the publish"}
	priorityTurns        = &knownDifference{page: differences, quote: "The turns of high and normal priority"}
	quorumLimitIsExact   = &knownDifference{page: differences, quote: "never takes more than one message above its limit"}
	commitPublishesFirst = &knownDifference{page: differences, quote: "A commit publishes first"}
	takeoverIsCancelled  = &knownDifference{page: differences, quote: "leaves before it has taken over"}
	modifiedGoesToTail   = &knownDifference{page: amqp10Page, quote: "puts a modified message at its tail"}
	releasesCount        = &knownDifference{page: differences, quote: "a released message counts"}
	noAckHasNoPrefetch   = &knownDifference{page: differences, quote: "has no prefetch limit"}

	deadLetterLosesCC = &knownDifference{differences, "loses its `CC` header", func(_ *session, queue string, m object) {
		if queue == deadLetters {
			delete(m, "CC")
		}
	}}
	deadLetterIsNew = &knownDifference{differences, "A dead letter starts afresh", func(s *session, _ string, m object) {
		if m["x-first-death-reason"] != nil && s.quorum["a"] {
			delete(m, "redelivered")
			delete(m, "x-delivery-count")
		}
	}}
	deadLetterKeepsFailures = &knownDifference{amqp10Page, "header `x-amqpd-failures`", func(_ *session, _ string, m object) {
		delete(m, "x-amqpd-failures")
		if m["x-first-death-reason"] != nil && m["delivery-count"] != nil {
			delete(m, "delivery-count")
			delete(m, "redelivered")
		}
	}}
	oneDeliveryCount = &knownDifference{amqp10Page, "one count of returns", func(_ *session, _ string, m object) {
		delete(m, "delivery-count")
	}}
	transientHasAMode = &knownDifference{amqp10Page, "has the delivery mode 1", func(_ *session, _ string, m object) {
		if m["mode"] == byte(0) {
			m["mode"] = byte(1)
		}
	}}
	flaggedAfterRestart = &knownDifference{differences, "always has the redelivered flag", func(s *session, queue string, m object) {
		again := s.delivered[[2]any{queue, m["body"]}]
		if s.restarted && m["redelivered"] != nil && (!again || s.reference) { // a flag that is missing here still shows
			m["redelivered"] = again
		}
	}}
	deadLetterHasNoTTL = &knownDifference{amqp10Page, "A dead letter has no `ttl`", func(_ *session, _ string, m object) {
		if m["x-first-death-reason"] != nil {
			delete(m, "ttl")
		}
	}}
)

var (
	fromRabbitMQ = []*knownDifference{
		commitIsAtomic, consumersEndTogether, consumersBeforeLimit, bytesAreBodies, getIsNoConsumer, restartKeepsExcess, commitToDeletedQueue,
		priorityTurns, quorumLimitIsExact, commitPublishesFirst, takeoverIsCancelled, modifiedGoesToTail, noAckHasNoPrefetch,
		flaggedAfterRestart, deadLetterHasNoTTL,
		deadLetterLosesCC, deadLetterIsNew, deadLetterKeepsFailures, oneDeliveryCount, transientHasAMode,
	}
	fromLastRelease = []*knownDifference{commitIsAtomic, deadLetterKeepsFailures, requeueOrder, releasesCount, flaggedAfterRestart}
	inCluster       = []*knownDifference{flaggedAfterRestart}
)

func TestKnownDifferencesAreInTheManual(t *testing.T) {
	for _, d := range slices.Concat(fromRabbitMQ, fromLastRelease, inCluster) {
		page, err := os.ReadFile("../../../" + d.page)
		must.OK(t, err)
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), d.quote) {
			t.Errorf("%s does not say %q", d.page, d.quote)
		}
	}
}
