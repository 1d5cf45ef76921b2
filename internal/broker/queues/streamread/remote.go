package streamread

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/policy"
	"amqpd/internal/stream"
)

// A reader on a node without a replica gets its chunks from a node that has one. It sends
//
//	queue ID u64, offset u64
//
// and receives batches for as long as that node's replica is worth reading:
//
//	size u32 of the records, end u64, last chunk u64, records, each with a size u32 in front
//
// An empty batch shows that the node is alive. After any failure the reader asks another node for the next
// offset, so nothing is repeated or skipped.

// serviceChunks sends a stream's chunks to another node.
const serviceChunks = "stream-chunks"

const (
	chunkBatchHead  = 4 + 8 + 8
	chunkBatchBytes = 256 << 10 // a batch takes no more records once it has this size
	maxChunkBatch   = policy.MaxMessage + 1<<20
	chunksKeepAlive = time.Second
	chunksTimeout   = 3 * time.Second // without progress, after which the reader tries another node
	chunksPause     = 100 * time.Millisecond
)

// chunkBatch is a batch from another node.
type chunkBatch struct {
	end, lastChunk uint64
	chunks         []stream.Record
}

// remoteChunks reads a stream from other nodes, in a goroutine that stays one batch ahead.
type remoteChunks struct {
	ref     *Stream
	wake    func()
	close   context.CancelFunc
	batches chan chunkBatch
	batch   chunkBatch // what is left of the last one taken; only the pump uses it
	offset  uint64     // the next to ask for; only the goroutine uses it
}

// readRemote starts to read at offset. wake is called after each batch.
func (r *Stream) readRemote(offset uint64, wake func()) *remoteChunks {
	ctx, cancel := context.WithCancel(r.set.node.Context())
	k := &remoteChunks{ref: r, wake: wake, close: cancel, batches: make(chan chunkBatch, 1), offset: offset}
	r.set.readers.Go(func() { k.run(ctx) })
	return k
}

// next returns the next chunk, or nil if none has arrived.
func (k *remoteChunks) next() (chunk stream.Record) {
	if len(k.batch.chunks) == 0 {
		select {
		case k.batch = <-k.batches:
		default:
			k.batch.chunks = nil
			return nil
		}
	}
	chunk, k.batch.chunks = k.batch.chunks[0], k.batch.chunks[1:]
	return chunk
}

// run tries the in-sync replicas in turn. It begins with a random one, to spread the load.
func (k *remoteChunks) run(ctx context.Context) {
	for turn := rand.Uint32(); ctx.Err() == nil; turn++ {
		nodes := slices.DeleteFunc(k.ref.InSync(), func(id string) bool { return id == k.ref.set.node.ID() })
		if len(nodes) > 0 {
			_ = k.readFrom(ctx, nodes[turn%uint32(len(nodes))])
		}
		select {
		case <-ctx.Done():
		case <-time.After(chunksPause):
		}
	}
}

func (k *remoteChunks) readFrom(ctx context.Context, node string) error {
	dialling, cancel := context.WithTimeout(ctx, chunksTimeout)
	defer cancel()
	conn, err := k.ref.set.node.DialShared(dialling, node, serviceChunks)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer conn.Close()
	if _, err := conn.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, k.ref.id), k.offset)); err != nil {
		return err
	}
	for {
		batch, err := readChunkBatch(progressReader{conn})
		if err != nil {
			return err
		}
		if len(batch.chunks) == 0 {
			continue
		}
		k.offset = batch.chunks[len(batch.chunks)-1].Next()
		select {
		case k.batches <- batch:
			k.wake()
		case <-ctx.Done():
			return nil
		}
	}
}

// progressReader fails a read that gets nothing for chunksTimeout.
type progressReader struct{ conn net.Conn }

func (r progressReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(chunksTimeout))
	return r.conn.Read(p)
}

func readChunkBatch(r io.Reader) (batch chunkBatch, err error) {
	var head [chunkBatchHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return batch, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > maxChunkBatch {
		return batch, peer.ErrBadReply
	}
	batch.end, batch.lastChunk = binary.BigEndian.Uint64(head[4:]), binary.BigEndian.Uint64(head[12:])
	b := make([]byte, size)
	if _, err := io.ReadFull(r, b); err != nil {
		return batch, err
	}
	for len(b) > 0 {
		if len(b) < 4 || int(binary.BigEndian.Uint32(b)) > len(b)-4 {
			return batch, peer.ErrBadReply
		}
		end := 4 + binary.BigEndian.Uint32(b)
		chunk, err := stream.ParseRecord(b[4:end])
		if err != nil {
			return batch, err
		}
		batch.chunks, b = append(batch.chunks, chunk), b[end:]
	}
	return batch, nil
}

// serveChunks is the other end of remoteChunks.
func (s *Set) serveChunks(_ cluster.Peer, conn net.Conn) {
	var request [16]byte
	if _, err := io.ReadFull(progressReader{conn}, request[:]); err != nil {
		return
	}
	id := binary.BigEndian.Uint64(request[:])
	r := s.host.Find(id)
	if r == nil && s.node.CatchUp() == nil {
		r = s.host.Find(id)
	}
	if r == nil {
		return
	}
	more := make(chan struct{}, 1)
	k := &Cursor{ref: r, offset: binary.BigEndian.Uint64(request[8:])}
	k.watcher.Wake = func() {
		select {
		case more <- struct{}{}:
		default:
		}
	}
	defer k.Close()
	keepAlive := time.NewTicker(chunksKeepAlive)
	defer keepAlive.Stop()
	for r.replica.Readable() != nil {
		k.Choose()
		full, err := k.sendBatch(conn)
		if err != nil || k.failed || k.remote != nil {
			return
		}
		if !full {
			select {
			case <-more:
			case <-keepAlive.C:
			case <-s.node.Context().Done():
				return
			}
		}
	}
}

// sendBatch writes the next batch, which may be empty. full means that more chunks may be waiting.
func (k *Cursor) sendBatch(conn net.Conn) (full bool, err error) {
	pooled := wire.Buffers.Get(2 * chunkBatchBytes)
	defer wire.Buffers.Put(pooled)
	b := pooled[:chunkBatchHead]
	for len(b) < chunkBatchBytes {
		chunk, _ := k.Next(false)
		if chunk == nil {
			break
		}
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(chunk))), chunk...)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-chunkBatchHead))
	binary.BigEndian.PutUint64(b[4:], k.end.Load())
	binary.BigEndian.PutUint64(b[12:], k.lastChunk.Load())
	_, err = conn.Write(b)
	return len(b) >= chunkBatchBytes, err
}
