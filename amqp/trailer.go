package amqp

import "encoding/binary"

// Inside the broker a content header may have a trailer, with what another protocol needs to restore its message:
//
//	| class | weight | body size | flags | properties | trailer | size of the trailer u32 |
//
// The high byte of the weight says so, which no client can set. ParseHeader skips a trailer, and Edit keeps it.
const (
	trailerMarkAt = 2
	trailerMark   = 1
	trailerSize   = 4
)

// HasTrailer reports whether the payload of a content header is marked as having a trailer.
func HasTrailer(payload []byte) bool {
	return len(payload) >= contentHeaderSize+flagsSize+trailerSize && payload[trailerMarkAt] == trailerMark
}

// propertiesEnd returns the offset behind the properties. An invalid trailer counts as malformed properties.
func propertiesEnd(payload []byte) int {
	if HasTrailer(payload) {
		end := len(payload) - trailerSize
		if size := binary.BigEndian.Uint32(payload[end:]); int64(size) <= int64(end-contentHeaderSize-flagsSize) {
			return end - int(size)
		}
	}
	return len(payload)
}

// Trailer returns the trailer of a content header, or nil.
func Trailer(payload []byte) []byte {
	if at := propertiesEnd(payload); at < len(payload) {
		return payload[at : len(payload)-trailerSize]
	}
	return nil
}

// EndTrailer makes b[trailerAt:] the trailer of the content header that begins at headerAt.
func EndTrailer(b []byte, headerAt, trailerAt int) []byte {
	b[headerAt+trailerMarkAt] = trailerMark
	return binary.BigEndian.AppendUint32(b, uint32(len(b)-trailerAt))
}

// AppendHeaderFrameWithoutTrailer is AppendHeaderFrame for a payload that HasTrailer, which a client must not get.
func AppendHeaderFrameWithoutTrailer(dst []byte, channel uint16, payload []byte) []byte {
	end := propertiesEnd(payload)
	dst = AppendHeaderFrame(dst, channel, payload[:end])
	dst[len(dst)-1-end+trailerMarkAt] = 0
	return dst
}
