package mirror

import (
	"encoding/binary"

	"amqpd/store"
)

// Flags in the second byte of an entry with entryDetails. The fields that they announce follow it directly.
const (
	detailNote byte = 1 << iota // the entry has neither a body nor a size
	detailFlags
	detailDue
	detailGroup
	detailAbout
	detailKey
	detailBits // this bit and all higher bits are zero
)

// details returns the second byte of flags for e, or 0 if it needs none.
func (e *Entry) details() byte {
	flags := e.Flags &^ store.FlagRedelivered
	if flags == 0 && e.Body != NoBody && !e.HasDetails() {
		return 0
	}
	return bit(e.Body == NoBody, detailNote) | bit(flags != 0, detailFlags) | bit(e.Due != 0, detailDue) |
		bit(e.Group != 0, detailGroup) | bit(e.About != 0, detailAbout) | bit(e.Key != store.Key{}, detailKey)
}

func (e *Entry) appendDetails(p []byte, details byte) []byte {
	p = append(p, details)
	if details&detailFlags != 0 {
		p = append(p, e.Flags)
	}
	if details&detailDue != 0 {
		p = binary.AppendVarint(p, e.Due)
	}
	if details&detailGroup != 0 {
		p = binary.LittleEndian.AppendUint64(p, e.Group)
	}
	if details&detailAbout != 0 {
		p = binary.AppendUvarint(p, e.About)
	}
	if details&detailKey != 0 {
		p = append(p, e.Key[:]...)
	}
	return p
}

// details reads the output of appendDetails into e.
func (d *decoder) details(e *Entry) {
	details := d.Uint8()
	if details&detailFlags != 0 {
		e.Flags = d.Uint8()
	}
	if details&detailDue != 0 {
		e.Due = d.Varint()
	}
	if details&detailGroup != 0 {
		e.Group = d.Uint64()
	}
	if details&detailAbout != 0 {
		e.About = d.number()
	}
	if details&detailKey != 0 {
		copy(e.Key[:], d.Bytes(uint64(len(e.Key))))
	}
	if details&detailNote != 0 {
		e.Body = NoBody
	}
	d.FailIf(details >= detailBits || e.Body == NoBody && !e.HasDetails())
}
