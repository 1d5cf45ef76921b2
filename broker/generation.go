package broker

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"amqpd/broker/internal/peer"
	"amqpd/cluster"
	"amqpd/rabbitmq"
)

// RabbitMQVersion is the result of Broker.RabbitMQVersion in the default generation.
const RabbitMQVersion = rabbitmq.Version

// Version returns the version of amqpd that the node runs.
func (b *Broker) Version() string { return b.initial.Version }

// Generation returns the major version of RabbitMQ whose defaults the node has: 3 or 4.
func (b *Broker) Generation() int { return b.initial.Generation }

// RabbitMQVersion returns the RabbitMQ version that the node announces to clients and tools.
func (b *Broker) RabbitMQVersion() string { return rabbitmq.VersionOf(b.Generation()) }

// checkGeneration rejects an invalid Options.Generation.
func checkGeneration(generation int) error {
	if generation != 3 && generation != 4 {
		return fmt.Errorf("the RabbitMQ generation is %d; it must be 3 or 4", generation)
	}
	return nil
}

// generation4 is listed among the features of a node of generation 4. That way every member knows the
// generation of every other, even of one that is down or of an earlier release.
const generation4 = "rabbitmq-generation-4"

// announcedFeatures returns the features with which the node registers.
func (b *Broker) announcedFeatures() []string {
	if b.Generation() == 4 {
		return slices.Concat(peer.AllFeatures(), []string{generation4})
	}
	return peer.AllFeatures()
}

// OtherGeneration returns the names of the members whose generation differs from this node's. Such a
// cluster works, so that it can be switched node by node, but a queue's defaults then depend on the
// node that leads it.
func (b *Broker) OtherGeneration() (names []string) {
	if b.cluster == nil {
		return nil
	}
	for _, m := range b.cluster.Members() {
		if m.Name != "" && !m.Self && generationOf(&m) != b.Generation() {
			names = append(names, m.Name)
		}
	}
	return names
}

// generationOf returns the generation with which a member last registered.
func generationOf(m *cluster.Member) int {
	if slices.Contains(m.Features, generation4) {
		return 4
	}
	return 3
}

// logGenerations logs each change of OtherGeneration.
func (b *Broker) logGenerations() {
	b.peers.loggingGenerations.Lock()
	defer b.peers.loggingGenerations.Unlock()
	others := strings.Join(b.OtherGeneration(), ",")
	switch {
	case others == b.peers.otherGeneration:
	case others == "":
		b.log.Info("all nodes have the same rabbitmq-generation", slog.Int("generation", b.Generation()))
	default:
		b.log.Warn("some nodes have another rabbitmq-generation, so a queue's defaults depend on its leader; set the same on all",
			slog.Int("generation", b.Generation()), slog.String("nodes", others))
	}
	b.peers.otherGeneration = others
}
