package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/disk"
)

// This file has what a promotion wants to know before it begins.

// movingName is the file that a promotion, a switchover or a recovery has locked.
const movingName = ".moving"

// LockForMove keeps a second promotion or switchover from using the directory until the caller calls release. The second would
// take the first one's half-loaded target for the remains of an interrupted command, and purge it. A directory that has no
// points needs no lock, and one that cannot be written, such as a snapshot of the standby's disk, is used without the lock.
func LockForMove(dir string) (release func(), err error) {
	if l, _ := listFiles(dir); l == nil || len(l.files) == 0 {
		return func() {}, nil
	}
	lock, err := disk.SystemFS{}.Lock(filepath.Join(dir, movingName), "")
	if errors.As(err, new(*disk.LockedError)) {
		return nil, fmt.Errorf("another amqpd standby promote, switch or recover is using %s, perhaps waiting for an answer in another terminal; nothing was changed", dir)
	}
	return func() {
		if lock != nil {
			_ = lock.Close() // nothing was written
		}
	}, nil
}

// IsPrimary reports whether a node's cluster is the one that has answered the standby's last round. It compares the
// processes of the nodes, because a primary of 0.9.0 has no lineage, and a restored cluster has the primary's name and ID.
func (s *Status) IsPrimary(ctx context.Context, node *nodeclient.Client) (same bool, err error) {
	err = fetch(ctx, node, &archive.Request{Budget: 1, Exclude: "."}, func(answer *archive.Reader) error {
		same = slices.ContainsFunc(answer.Manifest.Increment.Runs, func(run string) bool { return slices.Contains(s.Runs, run) })
		return nil
	})
	return same, err
}

// Added returns the number of messages that a point has and an earlier point lacks.
func (d *Directory) Added(earlier, later Point) (messages int64, err error) {
	before, err := d.load(earlier.Number)
	if err != nil {
		return 0, err
	}
	after, err := d.load(later.Number)
	if err != nil {
		return 0, err
	}
	for key, c := range after.copies {
		old := cmp.Or(before.copies[key], new(copied))
		held := old.held()
		for i := range c.pieces {
			p := &c.pieces[i]
			messages += p.live[archive.RankFront].Minus(held).Len() + p.live[archive.RankMessage].Minus(held).Len()
			if p.Next > old.Mark.Next {
				messages += p.Messages
			}
		}
	}
	return messages, nil
}
