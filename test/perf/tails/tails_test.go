package tails

import (
	"fmt"
	"log"
	"math"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) {
	address := os.Getenv(flowAddress)
	if address == "" {
		os.Exit(node.Main(m, &amqpd))
	}
	err := runFlow(address)
	if err != nil {
		log.Fatal(err)
	}
}

// trial is one disturbance on a new broker. All clients use its first node.
type trial struct {
	*testing.T
	nodes      []*node.Node
	ch         *amqp.Channel
	tlsAddress string

	mu        sync.Mutex
	bystander time.Duration // guarded by mu: the longest wait of a bystander, if the disturbance has any
}

func (x *trial) noteBystander(waited time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.bystander = max(x.bystander, waited)
}

func TestTails(t *testing.T) {
	for _, d := range disturbances {
		t.Run(d.name+"/amqpd", func(t *testing.T) {
			got := startAmqpd(t, d.nodes).measure(d.prepare)
			if got.nacks > 0 {
				t.Errorf("%d messages of the steady flow were nacked", got.nacks)
			}
			checkLimit(t, "TAILS_MAX_MS", got.worstMS)
			checkLimit(t, "TAILS_MEDIAN_MS", got.medianMS)
			checkLimit(t, "TAILS_MAX_MB", got.peakMB)
		})
		if d.nodes == 1 && os.Getenv("TAILS_RABBITMQ") != "" {
			t.Run(d.name+"/RabbitMQ", func(t *testing.T) { startRabbitMQ(t).measure(d.prepare) })
		}
	}
}

// checkLimit fails if a figure is above the limit in a variable. Only the long run sets one, because it has the machine to itself.
func checkLimit(t *testing.T, variable string, got int64) {
	limit := int64(node.Setting(t, variable, 0))
	if limit > 0 && got > limit {
		t.Errorf("%d is above %s=%d", got, variable, limit)
	}
}

func newTrial(t *testing.T) (x *trial, certificate string) {
	port := node.FreePorts(t, node.Loopback(1))
	return &trial{T: t, tlsAddress: fmt.Sprint("127.0.0.1:", port)}, certs.LoopbackRSA(t).File
}

func startAmqpd(t *testing.T, count int) *trial {
	x, certificate := newTrial(t)
	withTLS := []string{"--amqps-listen", x.tlsAddress, "--tls-cert", certificate, "--tls-key", certificate}
	if count == 1 {
		x.nodes = []*node.Node{amqpd.Start(t, withTLS...)}
		return x
	}
	cluster := amqpd.NewCluster(t, node.Loopback(count), fmt.Sprint("--cluster-expect=", count))
	for range count {
		n := cluster.Add(t.TempDir(), withTLS...)
		n.Launch()
		x.nodes, withTLS = append(x.nodes, n), nil
	}
	for _, n := range x.nodes {
		n.AwaitReady()
	}
	return x
}

func startRabbitMQ(t *testing.T) *trial {
	x, certificate := newTrial(t)
	conf := fmt.Sprintf("listeners.ssl.1 = %s\nssl_options.certfile = %s\nssl_options.keyfile = %[2]s\n"+
		"tcp_listen_options.backlog = 4096\ntcp_listen_options.nodelay = true", x.tlsAddress, certificate)
	x.nodes = []*node.Node{node.StartRabbitMQ(t, conf)}
	return x
}

// figures are what one disturbance has cost the steady flow, the bystanders and the first node.
type figures struct {
	nacks                     int
	medianMS, worstMS, peakMB int64
}

// measure logs and returns the figures of one disturbance.
func (x *trial) measure(prepare func(*trial) func()) figures {
	n := x.nodes[0]
	x.ch = n.Channel()
	x.declare("steady", amqp.Table{})
	must.OK(x, x.ch.QueueBind("steady", "", "amq.fanout", false, nil))
	disturb := prepare(x)
	n.ResetPeak()
	stop := startFlow(x.T, n.Addr)
	began := time.Now()
	disturb()
	took := time.Since(began)
	time.Sleep(time.Duration(min(x.scaled(2000), 2000)) * time.Millisecond) // for the work that follows the reply
	seen := stop()
	percentile := func(p int) float64 { return seen.Delays[(len(seen.Delays)-1)*p/100].Seconds() * 1000 }
	x.Logf("p50 %.1f ms, p99 %.0f ms, max %.0f ms; %d nacks; peak %d MB; took %.1f s",
		percentile(50), percentile(99), percentile(100), seen.Nacks, n.Peak()/1e6, took.Seconds())
	for _, n := range x.nodes {
		if strings.Contains(n.Log(), "a node of the cluster is down") {
			x.Error("a node was declared down")
		}
	}
	return figures{
		nacks: seen.Nacks, medianMS: int64(math.Ceil(percentile(50))), worstMS: max(int64(percentile(100)), x.bystander.Milliseconds()), peakMB: n.Peak() / 1e6,
	}
}

func (x *trial) scaled(n int) int { return n * int(node.Setting(x, "TAILS_PERCENT", 1)) / 100 }

// declare declares a classic queue, or in a cluster a quorum queue.
func (x *trial) declare(name string, arguments amqp.Table) {
	if len(x.nodes) > 1 {
		arguments["x-queue-type"] = "quorum"
	}
	_, err := x.ch.QueueDeclare(name, true, false, false, false, arguments)
	must.OK(x, err)
}

// await waits until a queue has at least n ready messages.
func (x *trial) await(queue string, n int) {
	must.Within(x, 10*time.Minute, func() error {
		q, err := x.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		must.OK(x, err)
		if q.Messages < n {
			return fmt.Errorf("%s has %d of %d messages", queue, q.Messages, n)
		}
		return nil
	})
}
