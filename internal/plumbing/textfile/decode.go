package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode converts text that begins with a byte-order mark to UTF-8 without the mark. All other input stays as it is.
func Decode(text []byte) []byte {
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), text) // broken UTF-16 becomes U+FFFD, and is no error
	return decoded
}

// NewReader is Decode for input that need not fit into memory.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Read reads and decodes a file with a secret, a key or a certificate. It accepts any bytes, because a secret need not be text.
func Read(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	return Decode(content), err
}

// Lines reads a file that must be text, and returns it as UTF-8 with LF line endings.
func Lines(path string) ([]byte, error) {
	text, err := Read(path)
	if err != nil {
		return nil, err
	}
	text = WithLF(text)
	return text, Check(text)
}

// WithLF returns text with LF line endings, whether it was saved with LF, CRLF or CR.
func WithLF(text []byte) []byte {
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
}

// Check returns a *PlaceError unless decoded input is text in UTF-8.
func Check(text []byte) error {
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return At(text, at, errors.New("there is a zero byte, as in UTF-32 or in UTF-16 without a byte-order mark; save the file as UTF-8"))
	}
	if _, valid, err := transform.Bytes(encoding.UTF8Validator, text); err != nil {
		return At(text, valid, fmt.Errorf("the byte 0x%02x is not UTF-8; save the file as UTF-8", text[valid]))
	}
	return nil
}
