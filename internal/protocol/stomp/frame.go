package stomp

import (
	"bytes"
	"strconv"
)

// Limits of a frame. Sizes are in bytes.
const (
	maxHead    = 64 << 10 // the command and the headers; before the login, the whole frame
	maxCommand = 16
	maxHeaders = 512
)

// version is a STOMP version, or 0 before it is negotiated.
type version uint8

const (
	v10 version = iota + 1
	v11
	v12
)

var versionNames = [...]string{v10: "1.0", v11: "1.1", v12: "1.2"}

type header struct{ name, value []byte }

// frame is a client's frame. It points into the read buffer.
type frame struct {
	command []byte
	headers []header
	body    []byte
}

// get returns the first value of a header, or nil if there is none. An empty value is not nil.
func (f *frame) get(name string) []byte {
	for i := range f.headers {
		if string(f.headers[i].name) == name {
			return f.headers[i].value
		}
	}
	return nil
}

// flag returns a boolean header, or def if it is neither true nor false.
func (f *frame) flag(name string, def bool) bool {
	value := bytes.TrimSpace(f.get(name))
	return bytes.EqualFold(value, []byte("true")) || def && !bytes.EqualFold(value, []byte("false"))
}

func (f *frame) connects() bool {
	return string(f.command) == "CONNECT" || string(f.command) == "STOMP"
}

// number parses the value of a numeric header.
func number(name string, value []byte, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
	if err != nil || n < least || n > most {
		return 0, invalidHeader("'%s' must be a number from %d to %d", name, least, most)
	}
	return n, nil
}

// parseHead reads the command and the headers at the front of b without changing b. It returns their size
// including the empty line, or 0 if they are incomplete.
func (f *frame) parseHead(b []byte) (size int, err error) {
	f.command, f.headers, f.body = nil, f.headers[:0], nil
	for b = b[:min(len(b), maxHead)]; ; {
		line, complete := b[size:], false
		if n := bytes.IndexByte(line, '\n'); n >= 0 {
			line, complete, size = bytes.TrimSuffix(line[:n], []byte("\r")), true, size+n+1
		}
		switch {
		case f.command == nil && !plausibleCommand(bytes.TrimSuffix(line, []byte("\r"))):
			return 0, malformed("a frame must begin with a STOMP command")
		case bytes.IndexByte(line, 0) >= 0:
			return 0, malformed("the frame ends before the empty line after its headers")
		case !complete && len(b) == maxHead:
			return 0, tooLarge("the headers exceed", maxHead)
		case !complete:
			return 0, nil
		case f.command == nil:
			f.command = line
			continue
		case len(line) == 0:
			return size, nil
		case len(f.headers) == maxHeaders:
			return 0, malformed("a frame may have at most " + strconv.Itoa(maxHeaders) + " headers")
		}
		colon := bytes.IndexByte(line, ':')
		if colon < 0 {
			return 0, malformed("a header has no colon")
		}
		f.headers = append(f.headers, header{line[:colon], line[colon+1:]})
	}
}

// plausibleCommand reports whether b may be the start of a command. It ends a connection of another protocol at its first bytes.
func plausibleCommand(b []byte) bool {
	for _, c := range b {
		if c |= 'a' - 'A'; c < 'a' || c > 'z' {
			return false
		}
	}
	return len(b) <= maxCommand
}

// parseBody finds the body that follows a head in b. It returns the size of the frame, or 0 if that is not known yet.
// The frame is complete if the size is at most len(b). b[:scanned] is known not to contain the frame's end.
func (f *frame) parseBody(b []byte, head, scanned, limit int) (size int, err error) {
	if length := f.get("content-length"); length != nil {
		n, err := strconv.ParseUint(string(bytes.TrimSpace(length)), 10, 62)
		if err != nil {
			return 0, malformed("content-length is not a number")
		}
		size = head + int(min(n, uint64(limit))) + 1
	} else if from := max(head, scanned); from < len(b) {
		if n := bytes.IndexByte(b[from:], 0); n >= 0 {
			size = from + n + 1
		}
	}
	switch {
	case size > limit, size == 0 && len(b) >= limit:
		return 0, tooLarge("the frame exceeds", limit)
	case size == 0, size > len(b):
		return size, nil
	case b[size-1] != 0:
		return 0, malformed("the body does not end where content-length says")
	}
	f.body = b[head : size-1]
	return size, nil
}

// decodeHeaders undoes, in place, how a version writes headers. CONNECT has no escapes. Clients disagree on whether
// STOMP has, so an unknown escape in it stays as it is.
func (f *frame) decodeHeaders(v version, head []byte) error {
	escapes := v != v10 && string(f.command) != "CONNECT" && bytes.IndexByte(head, '\\') >= 0
	if !escapes && v != v10 {
		return nil
	}
	for i := range f.headers {
		h := &f.headers[i]
		if !escapes {
			h.value = trimLeft(h.value)
		} else if name, value := unescape(&h.name), unescape(&h.value); !(name && value) && !f.connects() {
			return malformed(`a header has an undefined escape; a backslash is written \\`)
		}
	}
	return nil
}

// trimLeft removes the spaces that STOMP 1.0 allows after a colon. Unlike bytes.TrimLeft, it never returns nil.
func trimLeft(b []byte) []byte {
	for len(b) > 0 && b[0] == ' ' {
		b = b[1:]
	}
	return b
}

var unescaped = [256]byte{'n': '\n', 'r': '\r', 'c': ':', '\\': '\\'}

// unescape decodes text in place, and reports whether all its escapes are defined.
func unescape(text *[]byte) (valid bool) {
	in, out := *text, (*text)[:0]
	valid = true
	for i := 0; i < len(in); i++ {
		c := in[i]
		if c == '\\' && i+1 < len(in) && unescaped[in[i+1]] != 0 {
			i++
			c = unescaped[in[i]]
		} else if c == '\\' {
			valid = false
		}
		out = append(out, c)
	}
	*text = out
	return valid
}

// escapes has, for each version, the letter that follows a backslash in place of a byte, or 0. STOMP 1.0 has no escapes,
// but a line break must not end the header.
var escapes = [...][256]byte{
	0:   {'\n': 'n', '\r': 'r'},
	v10: {'\n': 'n', '\r': 'r'},
	v11: {'\n': 'n', ':': 'c', '\\': '\\'},
	v12: {'\n': 'n', '\r': 'r', ':': 'c', '\\': '\\'},
}

// appendEscaped appends part of a header. It leaves out NUL, which would end the frame.
func appendEscaped[T string | []byte](b []byte, v version, text T) []byte {
	table, from := &escapes[v], 0
	for i := range len(text) {
		if c := text[i]; c == 0 {
			b, from = append(b, text[from:i]...), i+1
		} else if table[c] != 0 {
			b, from = append(append(b, text[from:i]...), '\\', table[c]), i+1
		}
	}
	return append(b, text[from:]...)
}

// appendHeader appends a header whose name needs no escapes.
func appendHeader[T string | []byte](b []byte, v version, name string, value T) []byte {
	return append(appendEscaped(append(append(b, name...), ':'), v, value), '\n')
}

// frameEnd ends a server's frame. The line break is for clients that read by line, and RabbitMQ sends it too.
const frameEnd = "\x00\n"

// Split returns the size of the first frame in the encoder's output, which must not be a MESSAGE.
func Split(frames []byte) int {
	if n := bytes.IndexByte(frames, 0); n >= 0 {
		return len(frames) - len(bytes.TrimPrefix(frames[n+1:], []byte("\n")))
	}
	return len(frames)
}
