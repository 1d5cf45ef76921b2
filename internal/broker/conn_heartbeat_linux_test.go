package broker

import (
	"testing"

	"amqpd/amqp"
)

func TestBlockedPublisherThatDisconnectsIsClosed(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	stays, leaves := dial(t, b).guest(), dial(t, b).guest()
	b.SetAlarm(AlarmDisk, true)
	for _, k := range []*client{stays, leaves} {
		k.publish(1, "", "q", nil, "held")
		want[amqp.ConnectionBlocked](k, 0)
		k.publish(1, "", "q", nil, "unread")
	}
	_ = leaves.nc.Close()
	eventually(t, "one connection is left", func() bool { return len(b.connections()) == 1 })
	b.SetAlarm(AlarmDisk, false)
	want[amqp.ConnectionUnblocked](stays, 0)
}
