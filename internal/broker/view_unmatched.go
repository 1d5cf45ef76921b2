package broker

import (
	"slices"
	"time"

	"amqpd/internal/broker/peers/peer"
)

const (
	serviceUnmatched = "unmatched-keys"
	// unmatchedTimeout is short, because the page of an exchange waits for the answer and works without it.
	unmatchedTimeout = 500 * time.Millisecond
)

type unmatchedQuery struct{ Vhost, Exchange string }

// UnmatchedKeys returns the binding keys of an exchange that have matched no message since they were bound, or since the nodes
// started. Each node routes its own clients' messages, so the list is empty if a node does not answer.
func (b *Broker) UnmatchedKeys(vhost, exchange string) (keys []string) {
	query := unmatchedQuery{vhost, exchange}
	local := b.localUnmatched(query)
	if len(local) == 0 {
		return nil
	}
	answers, missing := peer.AskAll[[][]byte](b.node, serviceUnmatched, unmatchedTimeout, query)
	if len(missing) > 0 {
		return nil
	}
	for _, other := range answers {
		local = slices.DeleteFunc(local, func(key []byte) bool {
			_, isUnmatched := slices.BinarySearchFunc(other, key, slices.Compare)
			return !isUnmatched
		})
	}
	for _, key := range local {
		keys = append(keys, string(key))
	}
	return keys
}

// localUnmatched returns sorted keys as bytes, because a binding key need not be UTF-8.
func (b *Broker) localUnmatched(query unmatchedQuery) (keys [][]byte) {
	v := b.vhost(query.Vhost)
	if v == nil {
		return nil
	}
	for _, key := range v.router.UnmatchedKeys(query.Exchange) {
		keys = append(keys, []byte(key))
	}
	return keys
}
