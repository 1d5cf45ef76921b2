package broker

import (
	"context"
	"io"

	"amqpd/internal/api/archive"
	"amqpd/internal/broker/backup"
	"amqpd/internal/broker/peers/peer"
)

// ErrUnavailable means that a backup or restore is not possible now, for example because a node is down.
var ErrUnavailable = peer.ErrUnavailable

// Backup writes the definitions and messages of the whole cluster to w, as a tar file. It has every
// message that was confirmed before the call and is still queued when it returns. If messages are on a
// node that is down, it fails with ErrUnavailable before it writes anything; with partial it lists them
// in the archive instead.
func (b *Broker) Backup(ctx context.Context, w io.Writer, partial bool) error {
	return b.backups.Write(ctx, w, backup.Options{Partial: partial})
}

// BackupVhost is like Backup for one virtual host. The archive has no users and no global parameters.
func (b *Broker) BackupVhost(ctx context.Context, w io.Writer, vhost string, partial bool) error {
	return b.backups.Write(ctx, w, backup.Options{Vhost: vhost, Partial: partial})
}

// WriteIncrement writes an archive with what a standby lacks. The request must have passed its Check.
func (b *Broker) WriteIncrement(ctx context.Context, w io.Writer, r *archive.Request) error {
	return b.backups.WriteIncrement(ctx, w, r)
}

// ExportState writes an archive for a migration. It has the state that no client can read: remembered keys, retained
// messages, wills and sessions.
func (b *Broker) ExportState(ctx context.Context, w io.Writer) error {
	return b.backups.Write(ctx, w, backup.Options{Partial: true, StateOnly: true})
}

// backupHost implements backup.Host.
type backupHost struct{ *Broker }

func (h backupHost) Queues() []backup.Queue { return h.savedQueues() }

func (h backupHost) Moves() uint64 { return h.moves.Passed() }

func (h backupHost) StopMoves(ctx context.Context) error { return h.moves.Close(ctx) }

func (h backupHost) ResumeMoves() { h.moves.Open() }
