package cli

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// textReader converts an input that begins with a byte-order mark to UTF-8, as Windows PowerShell's files need. Any other input
// passes as it is, because a line need not be text. Package textfile does the same for files that fit into memory.
type textReader struct {
	in      *bufio.Reader
	started bool
	order   binary.ByteOrder // nil unless the input is UTF-16
	decoded bytes.Buffer
	err     error // ends the input behind decoded
}

func newTextReader(input io.Reader) *textReader { return &textReader{in: bufio.NewReader(input)} }

var (
	errBadUTF16 = errors.New("the input begins with the byte-order mark of UTF-16, but is no valid UTF-16; use --file to send it as it is")
	errUTF32    = errors.New("the input is in the encoding UTF-32; save it as UTF-8")
)

// Read implements io.Reader.
func (r *textReader) Read(b []byte) (int, error) {
	if !r.started {
		r.started = true
		r.readMark()
	}
	if r.order == nil && r.err == nil {
		return r.in.Read(b)
	}
	for r.err == nil && (r.decoded.Len() == 0 || (r.in.Buffered() > 0 && r.decoded.Len() < len(b))) {
		r.err = r.decodeCharacter()
	}
	if r.decoded.Len() == 0 {
		return 0, r.err
	}
	return r.decoded.Read(b)
}

// readMark removes a byte-order mark, and sets the encoding.
func (r *textReader) readMark() {
	_, r.err = r.in.Peek(1)
	switch {
	case r.err != nil:
	case r.skip("\xff\xfe\x00\x00"), r.skip("\x00\x00\xfe\xff"):
		r.err = errUTF32
	case r.skip("\xff\xfe"):
		r.order = binary.LittleEndian
	case r.skip("\xfe\xff"):
		r.order = binary.BigEndian
	default:
		r.skip("\xef\xbb\xbf")
	}
}

// skip removes a prefix of the input. It compares byte by byte, so that it does not wait for more input behind a short first line.
func (r *textReader) skip(prefix string) bool {
	for n := 1; n <= len(prefix); n++ {
		start, _ := r.in.Peek(n) // the next read meets the error again
		if string(start) != prefix[:n] {
			return false
		}
	}
	_, _ = r.in.Discard(len(prefix))
	return true
}

// decodeCharacter adds a character to decoded. Unlike the decoder in golang.org/x/text, it does not replace invalid input in silence.
func (r *textReader) decodeCharacter() error {
	char, err := r.readUnit()
	if err != nil {
		return err
	}
	if utf16.IsSurrogate(char) {
		second, err := r.readUnit()
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		char = utf16.DecodeRune(char, second)
		if char == utf8.RuneError {
			return errBadUTF16
		}
	}
	r.decoded.WriteRune(char)
	return nil
}

// readUnit reads one code unit of UTF-16.
func (r *textReader) readUnit() (rune, error) {
	unit, err := r.in.Peek(2)
	if len(unit) == 1 && errors.Is(err, io.EOF) {
		return 0, errBadUTF16
	}
	if err != nil {
		return 0, err
	}
	_, _ = r.in.Discard(2)
	return rune(r.order.Uint16(unit)), nil
}
