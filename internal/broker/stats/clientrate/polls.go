package clientrate

// longestPause is the longest time in ms between two runs of a job that counts as its interval. After a longer one,
// somebody has probably emptied the queue by hand.
const longestPause = 900_000

// Polling describes the clients that empty a queue with basic.get. Nodes exchange it, so its fields keep their names.
type Polling struct {
	Emptied  int64    // when basic.get last took the last ready message, or found none; 0 if it never has
	Interval int64    // the longest recent time in ms between two such moments
	By       Identity // the client at Emptied
}

// Getters follows the clients that use basic.get on one queue. The zero value is ready for use.
type Getters struct {
	Polling
	// Holder is the client that holds the messages taken with basic.get. It is the zero value if several may.
	Holder Identity
}

// Hold notes that a client takes a message that it must settle. first says that no other such message is unsettled.
func (g *Getters) Hold(by Identity, first bool) {
	if first {
		g.Holder = by
	} else if by != g.Holder {
		g.Holder = Identity{}
	}
}

// Empty notes that a client has left no ready message in the queue.
func (g *Getters) Empty(now int64, by Identity) {
	pause := max(now-g.Emptied, 0)
	if g.Emptied == 0 || pause > longestPause {
		g.Interval = 0
	} else {
		g.Interval = max(pause, g.Interval-pause/fading)
	}
	g.Emptied, g.By = now, by
}
