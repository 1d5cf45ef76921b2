package wire

// Dirty lists the outputs that one goroutine has appended to, so that it flushes each once.
type Dirty struct{ list []*Output }

// Add lists o, unless it is listed. REQUIRES o.Mu.
func (d *Dirty) Add(o *Output) {
	if o.dirtyBy != d {
		o.dirtyBy = d
		d.list = append(d.list, o)
	}
}

// MoveTo leaves the flushing of all outputs to other. No output may be locked.
func (d *Dirty) MoveTo(other *Dirty) {
	for _, o := range d.list {
		o.Mu.Lock()
		other.Add(o)
		o.Mu.Unlock()
	}
	clear(d.list)
	d.list = d.list[:0]
}

// Empty reports whether no output is listed.
func (d *Dirty) Empty() bool { return len(d.list) == 0 }

// Flush flushes and unlists all outputs. It returns one that is still over OutputHigh, or nil.
func (d *Dirty) Flush() (behind *Output) {
	for i, o := range d.list {
		o.Mu.Lock()
		if o.dirtyBy == d {
			o.dirtyBy = nil
		}
		o.Mu.Unlock()
		o.Flush()
		if behind == nil && o.size.Load() >= OutputHigh {
			behind = o
		}
		d.list[i] = nil
	}
	d.list = d.list[:0]
	return behind
}
