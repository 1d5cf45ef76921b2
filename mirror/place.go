package mirror

// Place is a replica's position within an epoch. The replica has every live entry below Next, and the
// first Changes changes. A change is a settlement or a new horizon.
type Place struct {
	Next    uint64
	Changes uint64
	Horizon uint64 // the horizon that the replica knows
}

// covers reports whether p is at or beyond q in every field.
func (p Place) covers(q Place) bool {
	return p.Next >= q.Next && p.Changes >= q.Changes && p.Horizon >= q.Horizon
}

// min returns the field-wise minimum of two places.
func (p Place) min(q Place) Place {
	return Place{min(p.Next, q.Next), min(p.Changes, q.Changes), min(p.Horizon, q.Horizon)}
}

// maxPlace covers every other place.
var maxPlace = Place{^uint64(0), ^uint64(0), ^uint64(0)}
