package audit

import "slices"

// shares holds how much space each action of one class uses, either in the file or in memory.
type shares struct {
	byAction map[string]*share
	size     int // of all actions
}

// share is what one action uses.
type share struct {
	size    int     // total cost of its records
	oldest  uint64  // in the file: none of its records has a lower ID
	entries []entry // in memory: its pending records, oldest first
}

// add changes the size of an action's share, and returns the share.
func (all *shares) add(action []byte, size int) *share {
	s := all.byAction[string(action)]
	if s == nil {
		if all.byAction == nil {
			all.byAction = map[string]*share{}
		}
		s = &share{}
		all.byAction[string(action)] = s
	}
	s.size += size
	all.size += size
	return s
}

// largest returns the share that uses the most space.
func (all *shares) largest() (largest *share) {
	for _, s := range all.byAction {
		if largest == nil || s.size > largest.size {
			largest = s
		}
	}
	return largest
}

// dropOldest drops the oldest pending record of a share.
func (all *shares) dropOldest(s *share) {
	size := cost(s.entries[0].value)
	s.size -= size
	all.size -= size
	s.entries[0] = entry{}
	s.entries = s.entries[1:]
	if len(s.entries) == 0 {
		s.entries = nil
	}
}

// fairShare returns the size to which the largest shares must shrink, so that all shares together fit into quota.
func (all *shares) fairShare(quota int) int {
	sizes := make([]int, 0, len(all.byAction))
	for _, s := range all.byAction {
		sizes = append(sizes, s.size)
	}
	slices.Sort(sizes)
	left := quota
	for i, size := range sizes {
		if even := left / (len(sizes) - i); size > even {
			return even
		}
		left -= size
	}
	return quota
}
