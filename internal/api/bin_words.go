package api

import (
	"fmt"
	"strings"
)

// The headers of the response to GET /api/bin.
const (
	// BinTimeHeader has the seconds for which the answering node keeps a removal. With 0 its bin is off.
	BinTimeHeader = "Amqpd-Bin-Time"
	// BinOutlookHeader has the Outlook of a queue, if the request asks for that and the queue's node has answered.
	BinOutlookHeader = "Amqpd-Bin-Outlook"
	// MissingNodesHeader names the nodes that did not answer, with commas between them. The list lacks what they keep.
	MissingNodesHeader = "Amqpd-Missing-Nodes"
)

// Shortfall says what an undo has not brought back, or returns "" if all is back.
func (u *Undone) Shortfall() string {
	var parts []string
	if u.Left > 0 {
		parts = append(parts, fmt.Sprintf("the bin still has %d of the messages", u.Left))
	}
	if u.Count > 0 {
		parts = append(parts, fmt.Sprintf("%d were skipped as duplicates, with the keys %s", u.Count, u.ListKeys()))
	}
	parts = append(parts, u.Problems...)
	if u.Damaged > 0 {
		parts = append(parts, fmt.Sprintf("%d of the messages could not be read from the disk", u.Damaged))
	}
	if u.NeedsAccess > 0 {
		parts = append(parts, fmt.Sprintf("%d of the definitions are users or permissions, which return only with --access", u.NeedsAccess))
	}
	if others := len(u.Skipped) - u.NeedsAccess; others > 0 {
		parts = append(parts, fmt.Sprintf("%d of the definitions could not be brought back", others))
	}
	return strings.Join(parts, "; ")
}
