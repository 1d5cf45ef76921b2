package findings

import (
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
)

// A pause is worth knowing after shortPause, and has probably been forgotten after longPause.
const shortPause, longPause = 30 * time.Second, 10 * time.Minute

// ofTransfers reports the transfers that stay paused. Nothing else ends such a transfer, or reminds anybody of it.
func ofTransfers(transfers []nodes.Transfer, now int64) (list []Finding) {
	for i := range transfers {
		t := &transfers[i]
		pause := elapsed(t.PausedAt, now)
		if t.State != broker.TransferPaused || pause < shortPause {
			continue
		}
		f := kindTransferPaused.found(either(pause < longPause, Info, Warning),
			"A transfer ("+string(t.Action)+") has been paused for "+duration(pause)+", after "+plural(t.Moved, "message"),
			"The other messages stay in the queue. Resume or stop the transfer "+t.ID+". Until then, it counts against its node’s limit on transfers.")
		f.Vhost, f.Name, f.detail, f.atRest = t.Vhost, t.Queue, t.ID, true
		list = append(list, *f)
	}
	return list
}
