package standby

import (
	"errors"

	"amqpd/internal/plumbing/disk"
)

// Files can only be removed after a fold, and a fold needs room. The rules of this file keep a volume that fills up from
// reaching a state in which no fold is possible any more.

const (
	// A point is folded when its files have twice the bytes that it needs and foldBytes more, or when it has foldFiles files.
	// So folds at most double what the standby writes.
	foldBytes = 1 << 20
	foldFiles = 10_000
	// reserveShare makes the rounds leave free 1/reserveShare of the bytes that the newest point is read from.
	reserveShare = 20
)

// errVolumeFull names no file and no size, so that the log has it once, and not for each round.
var errVolumeFull = errors.New("the standby's volume is full. Rounds go on when old points have expired or the backlog has left; " +
	"or else enlarge the volume, or shorten --keep")

// freeBytes returns the room on the directory's volume. A volume that does not say counts as large.
func freeBytes(dir string) int64 {
	const large = 1 << 60
	free, err := disk.SystemFS{}.Free(dir)
	if err != nil {
		return large
	}
	return int64(min(free, large))
}

// foldIsDue reports whether a point should be folded. needed is the size of its full file, and room is what the volume would
// have free without the files of earlier points.
func (s *state) foldIsDue(needed, room int64) bool {
	unneeded := s.filesBytes - needed
	isLastChance := room < 2*needed && unneeded > needed/4+foldBytes // by the usual rule, the full file would no longer fit
	return s.files > 1 && (unneeded > needed+foldBytes || s.files >= foldFiles || isLastChance)
}

// checkReserve fails if a round, whose blocks have been written, has left too little room. When a backlog that has filled the
// volume leaves, the standby must still be able to store that fact and to fold. So only such a round may use the reserve.
func (r *round) checkReserve(free int64) error {
	if free >= r.before.filesBytes/reserveShare || r.index.Messages <= r.before.Messages/2 {
		return nil
	}
	return errVolumeFull
}
