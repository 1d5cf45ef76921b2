package broker

import (
	"io"
	"net"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/mirror/transport"
)

var largeBody = strings.Repeat("0123456789abcdef", transport.LargeMessage/16)

// wantLargeInOrder publishes a small message behind a large one, and checks that the queue has both once.
func wantLargeInOrder(t *testing.T, k *client) {
	t.Helper()
	k.publish(1, "", "q", persistent, "after")
	k.awaitConfirms(1, 2)
	if got := drainBodies(k, "q"); len(got) != 2 || got[0] != largeBody || got[1] != "after" {
		t.Errorf("the queue has %d messages, or the wrong ones", len(got))
	}
	k.bye()
}

// Other clients' messages pass a large one that is on its way to the same node.
func TestForward_LargeMessageHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	declareOn(t, nodes[0], "q")
	declareOn(t, nodes[0], "small")
	began, resume := make(chan struct{}), make(chan struct{})
	nodes[0].cluster.Handle(serviceUpload, func(peer cluster.Peer, conn net.Conn) {
		close(began)
		<-resume
		nodes[0].serveUpload(peer, conn)
	})
	k, other := dial(t, nodes[1]).guest(), dial(t, nodes[1]).guest()
	k.confirms(1)
	other.confirms(1)
	k.publish(1, "", "q", persistent, largeBody)
	eventually(t, "the upload begins", func() bool {
		select {
		case <-began:
			return true
		default:
			return false
		}
	})
	other.publish(1, "", "small", persistent, "m")
	want[amqp.BasicAck](other, 1)
	other.bye()
	close(resume)
	wantLargeInOrder(t, k)
}

func TestForward_LargeMessageAfterAFailure(t *testing.T) {
	t.Parallel()
	for _, failure := range []string{"no upload", "the upload is lost", "the ack is lost", "another leader"} {
		t.Run(failure, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 3)
			mirrorAll(t, nodes[0])
			declareOn(t, nodes[0], "q")
			inSync(t, nodes[0], "q", 3)
			switch failure {
			case "no upload":
				nodes[0].cluster.Handle(serviceUpload, nil)
			case "the upload is lost":
				nodes[0].cluster.Handle(serviceUpload, func(_ cluster.Peer, conn net.Conn) {
					_, _ = conn.Write([]byte{0})
					_, _ = io.Copy(io.Discard, conn)
				})
			case "the ack is lost":
				loseAcks(nodes[0])
			default:
				freeze(nodes[0])
			}
			k := dial(t, nodes[1]).guest()
			k.confirms(1)
			k.publish(1, "", "q", persistent, largeBody)
			switch failure {
			case "the ack is lost":
				eventually(t, "the leader has it", func() bool { _, has := nodes[0].queue("/", "q").extent(); return has == 1 })
				revive(nodes[0])
			case "another leader":
				call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
				handOver(t, nodes[0], nodes[2], "q")
				crash(nodes[0])
			}
			wantLargeInOrder(t, k)
		})
	}
}
