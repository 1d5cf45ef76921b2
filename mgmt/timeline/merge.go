package timeline

import "slices"

// copyWindow is how far apart, in milliseconds, two nodes may record one event. A node checks the findings at least
// every 30 seconds, and the clocks of nodes differ a little.
const copyWindow = 45_000

// Merge returns one page of the events in the parts, newest first, and the cursor of the next page, or "".
func Merge(parts []Part, q *Query) (events []Event, cursor string) {
	dropDeleted(parts)
	var entries []*Entry
	var horizon Position
	for _, part := range parts {
		horizon = later(horizon, part.Horizon)
		for i := range part.Entries {
			entries = append(entries, &part.Entries[i])
		}
	}
	slices.SortFunc(entries, func(a, b *Entry) int { return a.At.compare(b.At) })
	events = []Event{}
	for _, e := range slices.Backward(withoutCopies(entries)) {
		if e.At.Time < q.From || e.At.compare(horizon) < 0 {
			break
		}
		if len(events) == q.Limit {
			return events, events[len(events)-1].ID
		}
		events = append(events, e.Event)
	}
	if horizon == (Position{}) {
		return events, ""
	}
	return events, horizon.String()
}

// withoutCopies drops the entries that repeat what another node has just recorded. The entries are sorted, oldest first.
func withoutCopies(entries []*Entry) (originals []*Entry) {
	type report struct {
		original  *Entry
		recorders []string
	}
	latest := map[string]*report{} // by subject
	for _, e := range entries {
		last := latest[e.Subject]
		if last != nil && last.original.State == e.State && e.At.Time-last.original.At.Time <= copyWindow &&
			!slices.Contains(last.recorders, e.At.Recorder) {
			last.recorders = append(last.recorders, e.At.Recorder)
			last.original.Copies = append(last.original.Copies, e.ID)
			continue
		}
		if e.Subject != "" {
			latest[e.Subject] = &report{e, []string{e.At.Recorder}}
		}
		originals = append(originals, e)
	}
	return originals
}
