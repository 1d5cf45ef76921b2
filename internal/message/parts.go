package message

import (
	"encoding/binary"
	"slices"
)

// PropertiesAt is the offset of the property flags in a content header, after class, weight and
// body size.
const PropertiesAt = 12

// A stored message keeps its BCC header, because dead-lettering routes by those keys too
// (amqp-behaviour §5.8), but no client may see it. Such a message is marked in the weight field of
// its content header, which is 0 in all others.
const (
	weightAt = 3 // offset of the weight's low byte
	bccMark  = 1
	// These mark a list of the stream protocol; see entries.go.
	entriesMark         = 2
	filteredEntriesMark = 3

	basicClass = 60
)

// MarkBCC returns a copy of a content header that is marked, for storing, as having a BCC header.
func MarkBCC(header []byte) []byte {
	marked := slices.Clone(header)
	marked[weightAt] = bccMark
	return marked
}

// UnmarkBCC returns a copy of a content header without the mark of MarkBCC.
func UnmarkBCC(marked []byte) []byte {
	header := slices.Clone(marked)
	header[weightAt] = 0
	return header
}

// Split returns the parts of a stored message as a client may see them, without a BCC header.
// stored must be [Valid].
func Split(stored []byte) (envelope, header, body []byte) {
	envelope, header, body, hasBCC := SplitWithBCC(stored)
	if hasBCC {
		header = WithoutHeader(header, "BCC")
	}
	return envelope, header, body
}

// SplitWithBCC is like [Split], but keeps a BCC header and reports whether there is one.
func SplitWithBCC(stored []byte) (envelope, header, body []byte, hasBCC bool) {
	keyAt := 1 + int(stored[0])
	headerAt := keyAt + 1 + int(stored[keyAt])
	bodyAt := len(stored) - BodySize(stored[headerAt:])
	envelope, header, body = stored[:headerAt], stored[headerAt:bodyAt], stored[bodyAt:]
	if hasBCC = header[weightAt] == bccMark; hasBCC {
		header = UnmarkBCC(header)
	}
	return envelope, header, body, hasBCC
}

// Valid reports whether stored has an envelope, a content header and a body of the announced size.
// It does not check the properties.
func Valid(stored []byte) bool {
	for range 2 {
		if len(stored) == 0 || len(stored) < 1+int(stored[0]) {
			return false
		}
		stored = stored[1+int(stored[0]):]
	}
	return len(stored) >= PropertiesAt && BodySize(stored) >= 0 && BodySize(stored) <= len(stored)-PropertiesAt
}

// BodySize returns the body size in bytes that a content header announces.
func BodySize(header []byte) int {
	return int(binary.BigEndian.Uint64(header[4:PropertiesAt]))
}
