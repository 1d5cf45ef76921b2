package websocket

import "unicode/utf8"

// textCheck validates UTF-8 that arrives in pieces, which may end within a character.
type textCheck struct {
	partial [utf8.UTFMax]byte // the start of an incomplete character
	size    uint8             // bytes in partial
}

// add reports whether the text is still valid with the piece b. last means that it ends there.
func (t *textCheck) add(b []byte, last bool) bool {
	for ; t.size > 0 && len(b) > 0; b = b[1:] {
		t.partial[t.size] = b[0]
		t.size++
		if char := t.partial[:t.size]; utf8.Valid(char) {
			t.size = 0
		} else if utf8.FullRune(char) {
			return false
		}
	}
	for at := max(len(b)-utf8.UTFMax+1, 0); at < len(b); at++ {
		if !utf8.FullRune(b[at:]) {
			t.size, b = uint8(copy(t.partial[:], b[at:])), b[:at]
		}
	}
	return utf8.Valid(b) && (!last || t.size == 0)
}
