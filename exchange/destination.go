package exchange

// destination is a queue or exchange that bindings can point to. A queue's destination exists while it
// has bindings, and an exchange's as long as the exchange. There is one per kind and name, so
// destinations can be compared by pointer.
type destination struct {
	kind DestinationKind
	name string
	id   uint32 // small and unique within the router; reused after removal
	node *node  // the exchange itself; nil for a queue
	to   chain  // bindings to this destination, in order of creation
}

// destinations allocates the destinations of one router and their IDs.
type destinations struct {
	queues map[string]*destination
	next   uint32
	free   []uint32 // IDs available for reuse
}

func newDestinations() destinations {
	return destinations{queues: map[string]*destination{}}
}

// create returns a new destination with an unused ID.
func (d *destinations) create(kind DestinationKind, name string) *destination {
	made := &destination{kind: kind, name: name, to: chain{side: ofDestination}}
	if last := len(d.free) - 1; last >= 0 {
		made.id, d.free = d.free[last], d.free[:last]
	} else {
		made.id = d.next
		d.next++
	}
	return made
}

// drop frees the ID of a destination that is no longer referenced.
func (d *destinations) drop(gone *destination) { d.free = append(d.free, gone.id) }

// queue returns the destination for the named queue, creating it if necessary.
func (d *destinations) queue(name string) *destination {
	if have := d.queues[name]; have != nil {
		return have
	}
	made := d.create(ToQueue, name)
	d.queues[name] = made
	return made
}

// release removes dst if it is a queue with no bindings left.
func (d *destinations) release(dst *destination) {
	if dst.kind == ToQueue && dst.to.count == 0 {
		delete(d.queues, dst.name)
		d.drop(dst)
	}
}

// bound is the router's record of one binding. All fields except the links are immutable, so they may
// be read after the router's lock is released.
type bound struct {
	source *node
	dest   *destination
	key    string
	args   *arguments // nil if there are no arguments

	links [2]neighbours // links in source.from and dest.to, indexed by side
}

// binding returns the exported form of b.
func (b *bound) binding() Binding {
	out := Binding{Source: b.source.self.name, Destination: b.dest.name, To: b.dest.kind, Key: b.key}
	if b.args != nil {
		out.Arguments = b.args.table
	}
	return out
}

// canonical returns the canonical form of the binding's arguments.
func (b *bound) canonical() string {
	if b.args == nil {
		return ""
	}
	return b.args.canonical
}
