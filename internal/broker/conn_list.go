package broker

// indexedList is an unordered list whose elements know their index, so that removing one of thousands takes
// constant time. An element is in at most one list.
type indexedList[E interface {
	comparable
	index() *int
}] []E

// listIndex is embedded in the elements of an indexedList, and guarded like it.
type listIndex struct{ at int }

func (l *listIndex) index() *int { return &l.at }

func (l *indexedList[E]) add(e E) {
	*e.index() = len(*l)
	*l = append(*l, e)
}

// remove moves the last element to the place of e, and reports whether e was in the list.
func (l *indexedList[E]) remove(e E) bool {
	list, at, last := *l, *e.index(), len(*l)-1
	if at > last || list[at] != e {
		return false
	}
	list[at] = list[last]
	*list[at].index() = at
	clear(list[last:])
	*l = list[:last]
	return true
}
