package textfile

import (
	"bytes"
	"os"
)

// Lines reads a text file and returns it as UTF-8 with LF line endings, whether it was saved with LF,
// CRLF or CR. It accepts the same encodings as Decode.
func Lines(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if text, err = Decode(text); err != nil {
		return nil, err
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}
