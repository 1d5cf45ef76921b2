package queue

import "slices"

// A quorum queue with strict priorities has a level for each. The priorities 4 and 5 have the normal and the high level
// of quorum.go, and the others follow those, so that every generation reads the entries of every other:
//
//	level     0   1          2   3 to 6   7 to 32
//	priority  4   returned   5   0 to 3   6 to 31
const (
	topPriority  = 31
	lowLevels    = highLevel + 1              // the level of priority 0
	higherLevels = lowLevels + normalPriority // the level of priority 6
	strictLevels = topPriority + 2            // their number
)

func strictLevel(priority uint8) uint8 {
	switch {
	case priority < normalPriority:
		return lowLevels + priority
	case priority == normalPriority:
		return normalLevel
	case priority == normalPriority+1:
		return highLevel
	}
	return min(priority, topPriority) + 1
}

// strictOrder lists the levels in the order of delivery, and strictRanks has the priority of each level. That of
// returnedLevel is above all others.
var strictOrder, strictRanks = func() (order []int, ranks [strictLevels]uint8) {
	for priority := range uint8(topPriority + 1) {
		order, ranks[strictLevel(priority)] = append(order, int(strictLevel(priority))), priority
	}
	order, ranks[returnedLevel] = append(order, returnedLevel), topPriority+1
	slices.Reverse(order)
	return order, ranks
}()

// strictHead returns the first busy level of strictOrder, given the busy level with the highest number.
func (ls *levels) strictHead(top int) int {
	switch {
	case ls.has(returnedLevel):
		return returnedLevel
	case top >= higherLevels:
		return top
	case ls.has(highLevel):
		return highLevel
	case ls.has(normalLevel):
		return normalLevel
	}
	return top
}

// restoredLevel returns the level for a stored entry, which may be from a run with more priorities.
func (q *Queue) restoredLevel(stored uint8) uint8 {
	if stored > q.topLevel() && stored < higherLevels && q.kind.moves {
		return normalLevel
	}
	return min(stored, q.topLevel())
}

// PriorityOf converts the Priority of one of the queue's entries, which is a level, for display.
func (q *Queue) PriorityOf(level uint8) uint8 {
	if q.strict {
		return strictRanks[level]
	}
	return level
}

// ByPriority counts the ready messages of each strict priority that has any, without those that were requeued.
func (q *Queue) ByPriority() map[uint8]int {
	if !q.strict || q.ring.ready == 0 {
		return nil
	}
	counts := map[uint8]int{}
	for _, level := range strictOrder[1:] {
		if n := q.ring.levels.ready(level); n > 0 {
			counts[strictRanks[level]] = n
		}
	}
	return counts
}
