package cluster

import (
	"encoding/binary"
	"fmt"
	"io"
)

// frameHead is the size of a frame's length, a little-endian uint32. Bundles and Raft's entries travel in frames, each
// in one write, because two would wake the receiver twice.
const frameHead = 4

// beginFrame returns an empty frame with room for size bytes.
func beginFrame(size int) []byte { return make([]byte, frameHead, frameHead+size) }

// endFrame fills in the length.
func endFrame(frame []byte) []byte {
	binary.LittleEndian.PutUint32(frame, uint32(len(frame)-frameHead))
	return frame
}

// readFrame returns the body of the next frame, which may have up to limit bytes.
func readFrame(r io.Reader, limit uint32) ([]byte, error) {
	var head [frameHead]byte
	_, err := io.ReadFull(r, head[:])
	if err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(head[:])
	if size > limit {
		return nil, fmt.Errorf("a frame of %d bytes is too large", size)
	}
	body := make([]byte, size)
	_, err = io.ReadFull(r, body)
	return body, err
}
