// Package schedule is a compact priority queue for very many timed entries. Five million entries take
// about 50 MB, whether they are due within a second or spread over years.
//
// # Terms
//
// An entry has a due time, a sequence number and a position. The heap holds up to heapMax unpacked
// entries. When it is full, most of them move to a run: a list sorted by due time, in which each entry
// is delta-encoded against the previous one. A run keeps its next entry unpacked.
//
//	Add ─► heap ── full: all but the soonest quarter ──► run  [next|packed...]
//	         ▲ │                                         run  [next|packed...]
//	         │ └──────────────┐   ┌──────────────────────┘│
//	         │                Due: the soonest of them    │
//	         └────────────── the rest of a short run ─────┘
//
// # Cost
//
// An entry is normally packed once and read once. Nothing moves merely because time passes, so there
// are no latency spikes, however many entries are due at once. Adding an entry costs at most one sort
// of heapMax entries, and removing one costs a step in the heap of runs. A nearly exhausted run is
// moved back into the heap, so that far-off entries do not each keep a mostly empty run alive.
//
// # Out of scope
//
// The package has no clock, lock or disk access: the caller passes in the time and gets the due
// entries. Individual entries cannot be removed before they are due.
package schedule
