package backup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/cluster/meta"
)

// incrementWait is how long an increment waits for all queues to have a leader that answers. It is short, because the
// standby keeps its last copy of a queue that is left out, and the next round follows soon.
const incrementWait = 3 * time.Second

// WriteIncrement writes an archive with what a standby lacks. The request must have been checked.
func (b *Service) WriteIncrement(ctx context.Context, w io.Writer, r *archive.Request) error {
	return b.write(ctx, w, Options{Partial: true, Increment: r}, incrementWait)
}

// describeRound fills in the manifest's Increment, once the nodes have said which processes they are. It returns the request
// that the nodes get.
func (k *attempt) describeRound(view *meta.View) *archive.Request {
	round := &archive.Increment{Lineage: k.host.Lineage()}
	if id, known := view.GlobalParameter(meta.InternalClusterID); known {
		_ = json.Unmarshal(id.Value, &round.ClusterID) // a cluster without a valid ID is compared by ""
	}
	for _, n := range k.nodes {
		round.Runs = append(round.Runs, n.run)
		round.Continued = round.Continued || slices.Contains(k.Increment.Runs, n.run)
	}
	for n := range view.Nodes() {
		if !n.Alive && n.ID != k.node.ID() {
			round.DownNodes = append(round.DownNodes, n.ID)
		}
	}
	k.manifest.Increment = round
	passed := *k.Increment
	if !round.Continued {
		passed.Held = nil
	}
	return &passed
}

// listCopies replaces the manifest's sources, which listSources has made, by one for each copy. down has the queues that no
// node has answered for.
func (k *attempt) listCopies(down []*meta.Queue) {
	whole, round := k.manifest.Sources, k.manifest.Increment
	k.manifest.Sources = nil
	add := func(s archive.Source, messages int64, c archive.Copy) (index int) {
		s.Messages = messages
		k.manifest.Sources, round.Copies = append(k.manifest.Sources, s), append(round.Copies, c)
		return len(round.Copies) - 1
	}
	for _, n := range k.nodes {
		for i, p := range n.parts {
			switch {
			case n.sources[i] < 0:
			case p.Departing:
				n.sources[i] = -1
			default:
				n.sources[i] = add(whole[n.sources[i]], p.Messages, p.Copy)
			}
		}
	}
	for _, q := range down {
		add(sourceOf(q), 0, archive.Copy{Key: copyKey(q.ID, true, ""), Down: true})
	}
}

// changedDefinitions puts the digest of the definitions into the manifest. It returns the definitions, or nil if the standby
// has the same.
func (k *attempt) changedDefinitions(definitions []byte) []byte {
	digest := fmt.Sprintf("%x", sha256.Sum256(definitions))
	k.manifest.Increment.Definitions = digest
	if digest == k.Increment.Definitions {
		return nil
	}
	return definitions
}
