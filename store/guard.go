package store

// guard identifies one crash-safety precaution. Tests disable one at a time through Options.without,
// to prove that it is needed and that the tests detect its absence.
type guard uint8

const (
	// guardChecksum rejects a record whose checksum does not match.
	guardChecksum guard = 1 << iota
	// guardGroup applies the records of a group only once its last record has been read.
	guardGroup
	// guardMark truncates the log at an invalid record only if no mark says that the record was
	// synced. Otherwise the record is damage, and later records are kept.
	guardMark
	// guardChain syncs a segment before the header of the next one is written.
	guardChain
	// guardSettled reclaims a segment only after the records that settled its messages are synced.
	guardSettled
	// guardApproved installs a checkpoint only after every record that it reflects is synced.
	guardApproved
	// guardCaughtUp brings the index up to date before references are compared with entries.
	guardCaughtUp
	// guardCarried recycles a file only after the messages carried out of it are synced.
	guardCarried
)

// off reports whether g is disabled.
func (o *Options) off(g guard) bool { return o.without&g != 0 }
