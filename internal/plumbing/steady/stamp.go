package steady

import "time"

// Consumers search a stream by times of the wall clock, long after Offset has changed and on other nodes. So the time of a
// chunk is a stamp: the later of the two clocks. Whichever of them was right, a search then skips nothing. All are in Unix ms.

// Stamp returns the stamp for the present, given the steady time.
func Stamp(now int64) int64 { return max(now, time.Now().UnixMilli()) }

// StampLag returns the milliseconds by which the stamps up to a time may be too early. Before the wall clock was set
// forward, both clocks were late. An earlier process may have had that error too.
func StampLag(at int64) int64 {
	s, _ := read()
	if at >= time.Unix(0, s.jumpedAt).UnixMilli() {
		return 0
	}
	return max(Offset(), 0)
}

// OfStamp estimates the steady time of a stamp, for showing an age. It returns 0 for 0.
func OfStamp(stamp int64) int64 {
	if stamp == 0 {
		return 0
	}
	return stamp + StampLag(stamp) - max(Offset(), 0)
}
