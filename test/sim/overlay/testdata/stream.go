package stream

// SimState does without the lock, which a frozen goroutine may hold.
func (l *Log) SimState() (commit, end uint64, epochs []Epoch) {
	return l.commit.position, l.end.position, l.epochs
}
