package textfile

import "os"

// Read gives a secret, key or certificate from a file, as UTF-8 where a byte-order mark says that an
// editor has saved it. Without a mark the bytes stay as they are, because a secret need not be text.
func Read(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if hasMark(content) {
		if text, bad := Decode(content); bad == nil {
			return text, err
		}
	}
	return content, err
}
