package textfile

import "os"

// Read reads a secret, key or certificate from a file. If the file starts with a byte-order mark, it
// is converted to UTF-8. Otherwise the bytes are returned unchanged, because a secret need not be
// text.
func Read(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if hasMark(content) {
		if text, bad := Decode(content); bad == nil {
			return text, err
		}
	}
	return content, err
}
