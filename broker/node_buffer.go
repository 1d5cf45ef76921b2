package broker

import "io"

// pieces gathers what another node sends until a piece is whole: a frame with its content, or a
// forwarded message. Its memory grows for a large one, and is given back behind that.
type pieces struct {
	octets []byte
	held   int // bytes that were read and not used
}

func newPieces(size int) pieces { return pieces{octets: make([]byte, size)} }

// read reads once, and returns all that is there. It is borrowed until drop.
func (p *pieces) read(from io.Reader) ([]byte, error) {
	n, err := from.Read(p.octets[p.held:])
	p.held += n
	return p.octets[:p.held], err
}

// drop forgets the bytes at the front that were used, and makes room for the next piece, which
// has need bytes; 0: nobody knows yet.
func (p *pieces) drop(used, need int) {
	rest, size := p.octets[used:p.held], len(p.octets)
	need = max(need, len(rest)+readSmall)
	switch {
	case need > size:
		size = need
	case p.held == size && size < readLarge: // more was waiting
		size *= 2
	case need <= readLarge && size > readLarge:
		size = readLarge
	}
	into := p.octets
	if size != len(into) {
		into = make([]byte, size)
	}
	p.octets, p.held = into, copy(into, rest)
}
