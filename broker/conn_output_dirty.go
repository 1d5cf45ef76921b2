package broker

// dirtyOutputs lists the outputs that one goroutine has appended to, so that it flushes each once.
type dirtyOutputs struct{ list []*output }

// add lists o, unless it is listed. REQUIRES o.mu.
func (d *dirtyOutputs) add(o *output) {
	if o.dirtyBy != d {
		o.dirtyBy = d
		d.list = append(d.list, o)
	}
}

// flush flushes and unlists all outputs. It returns one that is still over outputHigh, or nil.
func (d *dirtyOutputs) flush() (behind *output) {
	for i, o := range d.list {
		o.mu.Lock()
		if o.dirtyBy == d {
			o.dirtyBy = nil
		}
		o.mu.Unlock()
		o.flush()
		if behind == nil && o.size.Load() >= outputHigh {
			behind = o
		}
		d.list[i] = nil
	}
	d.list = d.list[:0]
	return behind
}
