// Package standbyreport describes what a standby (package standby) tells its primary about itself, and what the primary
// concludes from that: whether the standby is well.
//
// The primary stores the latest report of each standby as a Record in a hidden global parameter. No round depends on that
// record, and no export or backup has it, so a promoted cluster does not miss the standby that it was made from.
//
// The clocks of the two sites need not agree. A report has ages instead of times, and the node that receives the report
// adds the time by its own clock.
package standbyreport
