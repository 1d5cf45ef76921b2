package cluster

import (
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"

	"amqpd/internal/varint"
)

// The frames of serviceAppend. The kind, version and flags are bytes, other numbers are uvarints, and strings have their
// length before them.
//
//	request or notice   kind, protocol version, ID, address, term, progress (fork.go), previous index, previous term,
//	                    commit index, and then the entries as records of the Raft log
//	response            term, last index, flags, and then the text of an error, if there was one

// appendKind is the first byte of a leader's frame.
type appendKind byte

const (
	appendRequest appendKind = iota + 1
	appendNotice             // gets no response
)

// The flags of a response.
const (
	appendSuccess = 1 << iota
	appendNoBackoff
)

// Sizes in bytes.
const (
	// maxAppendBytes limits the entries of a request. The library streams larger ones, and needs no copy of them.
	maxAppendBytes = 1 << 20
	// maxAppendFrame leaves room for the progress of a large cluster.
	maxAppendFrame = 2 * maxAppendBytes
)

var errAppendFrame = errors.New("a malformed frame on the Raft connection")

// entryBytes returns the size of a request's encoded entries.
func entryBytes(request *raft.AppendEntriesRequest) (size int) {
	for _, entry := range request.Entries {
		size += recordHead + entryHead + len(entry.Extensions) + len(entry.Data)
	}
	return size
}

// encodeAppend returns the frame of a request or notice.
func encodeAppend(request *raft.AppendEntriesRequest, kind appendKind) []byte {
	const numbers = 6 * binary.MaxVarintLen64
	progress := request.Leader //nolint:staticcheck // see progressTag
	b := beginFrame(numbers + len(request.ID) + len(request.Addr) + len(progress) + entryBytes(request))
	b = append(b, byte(kind), byte(request.ProtocolVersion))
	b = appendPrefixed(b, request.ID)
	b = appendPrefixed(b, request.Addr)
	b = binary.AppendUvarint(b, request.Term)
	b = appendPrefixed(b, progress)
	b = binary.AppendUvarint(b, request.PrevLogEntry)
	b = binary.AppendUvarint(b, request.PrevLogTerm)
	b = binary.AppendUvarint(b, request.LeaderCommitIndex)
	for _, entry := range request.Entries {
		b = appendEntry(b, entry)
	}
	return endFrame(b)
}

// decodeAppend decodes the body of a frame from encodeAppend. The result aliases body.
func decodeAppend(body []byte) (*raft.AppendEntriesRequest, appendKind, error) {
	r := varint.NewReader(body)
	kind := appendKind(r.Uint8())
	r.FailIf(kind != appendRequest && kind != appendNotice)
	request := &raft.AppendEntriesRequest{
		RPCHeader:         raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(r.Uint8()), ID: r.Prefixed(), Addr: r.Prefixed()},
		Term:              r.Uvarint(),
		Leader:            r.Prefixed(), //nolint:staticcheck // see progressTag
		PrevLogEntry:      r.Uvarint(),
		PrevLogTerm:       r.Uvarint(),
		LeaderCommitIndex: r.Uvarint(),
	}
	for r.Len() > 0 {
		entry := new(raft.Log)
		record, content, size := cutRecord(r.Rest())
		r.Skip(size)
		r.FailIf(record != recordEntry || !readEntry(content, entry))
		request.Entries = append(request.Entries, entry)
	}
	if r.Failed() {
		return nil, 0, errAppendFrame
	}
	return request, kind, nil
}

// encodeAppendResponse returns the frame of Raft's response to a request.
func encodeAppendResponse(from raft.RPCResponse) []byte {
	response, is := from.Response.(*raft.AppendEntriesResponse)
	if !is {
		response = new(raft.AppendEntriesResponse)
	}
	var flags byte
	if response.Success {
		flags |= appendSuccess
	}
	if response.NoRetryBackoff {
		flags |= appendNoBackoff
	}
	b := binary.AppendUvarint(beginFrame(2*binary.MaxVarintLen64+1), response.Term)
	b = binary.AppendUvarint(b, response.LastLog)
	b = append(b, flags)
	if from.Error != nil {
		b = append(b, from.Error.Error()...)
	}
	return endFrame(b)
}

// decodeAppendResponse decodes the body of a frame from encodeAppendResponse, and returns the error that it carries.
func decodeAppendResponse(body []byte, response *raft.AppendEntriesResponse) error {
	r := varint.NewReader(body)
	term, last, flags := r.Uvarint(), r.Uvarint(), r.Uint8()
	switch {
	case r.Failed():
		return errAppendFrame
	case r.Len() > 0:
		return errors.New(string(r.Rest()))
	}
	*response = raft.AppendEntriesResponse{Term: term, LastLog: last, Success: flags&appendSuccess != 0, NoRetryBackoff: flags&appendNoBackoff != 0}
	return nil
}
