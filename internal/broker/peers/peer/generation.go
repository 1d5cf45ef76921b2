package peer

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"

	"amqpd/internal/cluster"
	"amqpd/internal/rabbitmq/generation"
)

// generationPrefix and its generation's name are listed among a node's features, unless that is the oldest. That way
// every member knows the generation of every other, even of one that is down.
const generationPrefix = "rabbitmq-generation-"

// FeaturesIn returns the features with which a node of a generation registers.
func FeaturesIn(own int) []string {
	if own == generation.V3 {
		return AllFeatures()
	}
	return append(AllFeatures(), generationPrefix+generation.Of(own).Name)
}

// generationOf returns the generation with which a member last registered.
func generationOf(m *cluster.Member) int {
	for _, g := range generation.All {
		if slices.Contains(m.Features, generationPrefix+g.Name) {
			return g.Number
		}
	}
	return generation.V3
}

// OtherGeneration returns the names of the members whose generation is not own.
func (n *Node) OtherGeneration(own int) (names []string) {
	if n.cluster == nil {
		return nil
	}
	for _, m := range n.cluster.Members() {
		if m.Name != "" && !m.Self && generationOf(&m) != own {
			names = append(names, m.Name)
		}
	}
	return names
}

// LogGenerations logs each change of OtherGeneration.
func (n *Node) LogGenerations(own int) {
	n.readingFeatures.Lock()
	defer n.readingFeatures.Unlock()
	others := strings.Join(n.OtherGeneration(own), ",")
	name := slog.Any("generation", json.Number(generation.Of(own).Name))
	switch others {
	case n.otherGeneration:
	case "":
		n.Log().Info("all nodes have the same rabbitmq-generation", name)
	default:
		n.Log().Warn("some nodes have another rabbitmq-generation, so a queue's defaults depend on its leader; set the same on all",
			name, slog.String("nodes", others))
	}
	n.otherGeneration = others
}
