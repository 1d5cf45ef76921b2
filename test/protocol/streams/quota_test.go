package streams

import "testing"

func TestTenantQuota(t *testing.T) {
	n := amqpd.Start(t, listen...)
	address, load := addressOf(t, n, ""), newBatch(2, 100)
	publisher, reader := dial(t, address), dial(t, address)
	publisher.call(create, "s", uint32(0))
	publisher.call(declarePublisher, uint8(0), "", "s")
	var frames []byte
	for i := range 6 {
		frames = append(frames, load.from(2*i)...)
	}
	n.HoldsBurst(func() { publisher.write(frames) })
	reader.subscribeAt("s")
	reader.read(0, 12)
}
