package stream

import "io"

const (
	writeSize = 512 << 10 // bytes that are gathered for one write
	gatherMax = 64 << 10  // a larger record is cheaper to write by itself than to copy
)

// gatherer joins the writes of adjacent records.
type gatherer struct {
	to     io.WriterAt
	buffer *[]byte // reused memory
	n      int     // bytes in buffer
	at     int64   // their place
}

func (g *gatherer) add(record []byte, place int64) error {
	if len(record) > gatherMax || g.n+len(record) > writeSize || place != g.at+int64(g.n) {
		if err := g.flush(); err != nil {
			return err
		}
	}
	if len(record) > gatherMax {
		_, err := g.to.WriteAt(record, place)
		return err
	}
	*g.buffer = append((*g.buffer)[:g.n], record...)
	g.at, g.n = place-int64(g.n), len(*g.buffer)
	return nil
}

func (g *gatherer) flush() (err error) {
	if g.n > 0 {
		_, err = g.to.WriteAt((*g.buffer)[:g.n], g.at)
		g.n = 0
	}
	return err
}
