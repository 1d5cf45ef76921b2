package limituse

// Holder is the user who has the most of a limit. In a cluster its counts are lower bounds, because each node names only
// its own largest holder.
type Holder struct {
	User  string
	Count int64

	Host     string // from which the user has the most
	FromHost int64
	Name     string // that all of those connections give themselves, or ""
}

// merge adds the holder of another node.
func (h *Holder) merge(other Holder) {
	if h.User != other.User {
		if other.Count > h.Count {
			*h = other
		}
		return
	}
	h.Count += other.Count
	switch {
	case h.Host == other.Host:
		h.FromHost += other.FromHost
		if h.Name != other.Name {
			h.Name = ""
		}
	case other.FromHost > h.FromHost, other.FromHost == h.FromHost && other.Host < h.Host:
		h.Host, h.FromHost, h.Name = other.Host, other.FromHost, other.Name
	}
}

// Tally finds the largest holder among connections.
type Tally map[origin]Holder

type origin struct{ user, host string }

// Add counts what one connection holds.
func (t Tally) Add(h Holder) {
	key := origin{h.User, h.Host}
	sum, known := t[key]
	if known {
		h.merge(sum)
	}
	t[key] = h
}

// Largest returns the user who holds the most.
func (t Tally) Largest() (largest Holder) {
	users := map[string]Holder{}
	for _, h := range t {
		h.merge(users[h.User])
		users[h.User] = h
		if h.Count > largest.Count || h.Count == largest.Count && h.User < largest.User {
			largest = h
		}
	}
	return largest
}
