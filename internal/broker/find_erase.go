package broker

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"amqpd/internal/api"
	"amqpd/internal/api/audit"
	"amqpd/internal/broker/peers/peer"
)

// ForgetMatches erases the messages that match from the bins of all nodes, and counts those that remain elsewhere. It stores
// nothing about the conditions, which may name a person, so it cannot wait for a node that is away. The error is an *amqp.Error,
// wraps ErrUnavailable, or is that of ctx.
func (b *Broker) ForgetMatches(ctx context.Context, u BinUser, vhost string, c Conditions) (result api.Erased, err error) {
	s, err := b.beginSearch(u, FindQuery{Vhost: vhost, Conditions: c, Counts: true, Proceed: ctx.Err})
	if err != nil {
		return result, err
	}
	never := func() bool { return false }
	if _, err := s.visit(s.queuePlaces(), new(findCursor), never); err != nil {
		return result, err
	}
	inQueues := len(s.page.NotSearched)
	places := s.binPlaces(false)
	if silent := s.page.NotSearched[inQueues:]; len(silent) > 0 {
		return result, peer.Unavailable("nothing was erased, because a bin cannot be reached (" + strings.Join(silent, "; ") + "): repeat this when all nodes are back")
	}
	var allowed, refused []searchPlace
	for _, p := range places {
		if s.mayChange(&p.removal.record) == nil {
			allowed = append(allowed, p)
		} else {
			refused = append(refused, p)
		}
	}
	_, err = s.visit(refused, new(findCursor), never)
	if s.erases = true; err == nil {
		_, err = s.visit(allowed, new(findCursor), never)
	}
	result = api.Erased{NotSearched: s.page.NotSearched, Limited: !u.Administrator}
	for _, count := range s.page.Places {
		if count.Place == placeErased {
			result.Erased += count.Messages
		} else {
			result.Remaining = append(result.Remaining, count)
		}
	}
	b.dismissTransfers(vhost)
	b.Audit(AuditEvent{
		Actor: u.Who, Action: "bin.forget", Vhost: vhost, Detail: fmt.Sprintf("messages=%d", result.Erased),
		Facts: audit.Facts{Messages: &result.Erased, Target: string(api.RemovedVhost)},
	})
	return result, err
}

// VhostOfRemoval returns the virtual host in which ForgetMatches finds a removal. The errors are those of ForgetRemoval.
func (b *Broker) VhostOfRemoval(u BinUser, id string) (string, error) {
	r, err := b.binAccess(u).find(id)
	if err != nil {
		return "", err
	}
	return cmp.Or(r.Vhost, b.initial.Default.Vhost), nil
}

// dismissTransfers makes all nodes forget the finished transfers of a virtual host that had a filter on the content. Their list
// shows that filter, which may name the same person as the erasure did.
func (b *Broker) dismissTransfers(vhost string) {
	request := placeRequest{Vhost: vhost, DismissesTransfers: true}
	b.searchHere(request)
	if !b.node.Single() {
		peer.AskAll[placeAnswer](b.node, serviceSearch, searchTimeout, request)
	}
}
