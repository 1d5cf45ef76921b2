package broker

import "amqpd/internal/plumbing/budget"

// onlyLooks reports whether GetMessages should copy the messages of a queue instead of taking them. An operator who gets messages
// and requeues them wants to see them. A delivery rate or a key's limit would let only the first one through, and the look would
// use up deliveries that are meant for the consumers.
func (r *queueRef) onlyLooks(how Settlement) bool {
	if how != SettleReturn && how != SettleRequeue {
		return false
	}
	s, _ := r.settings()
	return s.BrakeKey() != ""
}

// copyReady returns copies of the count oldest ready messages of a queue, within the limits of GetMessages.
func (a *Agent) copyReady(q *localQueue, count, maxBody int) (list []Message, err error) {
	left, _ := q.counters()
	query := BrowseQuery{Queue: q.name, MaxBody: maxBody, Filter: MessageFilter{State: ReadyState}}
	for size := 0; len(list) < count && size < budget.Fit(getMaxBytes, 16); {
		query.Limit = count - len(list)
		page, err := a.Browse(query)
		if err != nil {
			return nil, err
		}
		for i := range page.Messages {
			m := &page.Messages[i]
			if m.Unreadable {
				continue
			}
			left = max(left-1, 0)
			m.Left = left
			size += len(m.Body)
			list = append(list, m.Message)
		}
		if page.Next == 0 {
			break
		}
		query.From = page.Next
	}
	return list, nil
}
