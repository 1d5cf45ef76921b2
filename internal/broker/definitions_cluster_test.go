package broker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// The queues of a definitions file are spread over the nodes that start at about the same time, and a
// listed node that never starts does not stop the others.
func TestDefinitionsFile_SpreadOverNewNodes(t *testing.T) {
	t.Parallel()
	var queues []string
	for i := range 6 {
		queues = append(queues, fmt.Sprintf(`{"vhost":"/","name":"q%d","durable":true,"arguments":{}}`, i))
	}
	file := `{"vhosts":[{"name":"/"}],"queues":[` + strings.Join(queues, ",") + `],
		"policies":[{"vhost":"/","name":"p","pattern":"^q","definition":{"queue-master-locator":"min-masters"}}]}`
	for name, c := range map[string]struct {
		expect int
		starts []time.Duration // when each node starts
		want   []int
	}{
		"expected": {3, []time.Duration{0, 0, 0}, []int{2, 2, 2}},
		"one late": {0, []time.Duration{0, 0, 6 * time.Second}, []int{2, 2, 2}},
		"one down": {0, []time.Duration{0, 0}, []int{3, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, nodes := cluster.NewMemoryNetwork(), make([]*Broker, len(c.starts))
				network.Delay = time.Millisecond
				var opening sync.WaitGroup
				for i, after := range c.starts {
					host := fmt.Sprint("10.0.0.", i+1)
					o := Options{
						NodeName: host, DataDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256,
						Definitions: "definitions.json", DefinitionsText: []byte(file),
						Join: func(config cluster.Config) (Cluster, error) {
							config.Listen, config.Network, config.Secret, config.Expect = host+":25672", network.Host(host), "secret", c.expect
							config.Join = []string{"10.0.0.1:25672", "10.0.0.2:25672", "10.0.0.3:25672"}
							return cluster.Start(config)
						},
					}
					opening.Go(func() {
						<-time.After(after)
						var err error
						if nodes[i], err = Open(o); err != nil {
							t.Error(err)
						}
					})
				}
				opening.Wait()
				leads := map[uint8]int{}
				if !t.Failed() {
					for p := range nodes[0].Definitions().Placements() {
						leads[p.Leader]++
					}
				}
				if got := slices.Collect(maps.Values(leads)); !slices.Equal(got, c.want) {
					t.Errorf("the nodes lead %v queues, want %v", got, c.want)
				}
				for _, b := range nodes {
					if b != nil {
						_ = b.Stop(context.Background())
					}
				}
				<-time.After(time.Minute) // the timers of gossip outlive the nodes
			})
		})
	}
}
