package stream

// Pieces returns copies of a chunk's messages as several chunks, in which each sub-batch is alone. It leaves out those
// that end before the offset from. The pieces are only for delivery: they have no notes and no filter. The result is nil
// if the chunk needs no split.
func (r Record) Pieces(from uint64) (pieces []Record) {
	d := draft{position: r.Position(), epoch: r.Epoch(), time: r.Time(), first: r.First()}
	data, size := r.data(), 0
	end := func() {
		next := d.first + uint64(d.messages)
		if d.messages > 0 && next > from && size < r.dataSize() {
			d.data = data[:size]
			pieces = append(pieces, append(d.appendFront(nil), d.data...))
		}
		data, size = data[size:], 0
		d.first, d.entries, d.messages = next, 0, 0
	}
	for e := range r.Entries() {
		isBatch := e.Data[0]&batchBit != 0
		if isBatch {
			end()
		}
		size += len(e.Data)
		d.entries++
		d.messages += uint32(e.Messages)
		if isBatch {
			end()
		}
	}
	end()
	return pieces
}
