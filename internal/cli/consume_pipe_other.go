//go:build !linux

package cli

import (
	"os"
	"time"
)

// pipe is never made on these systems, because only Linux tells the writer how much is unread.
type pipe struct{}

func newPipe(*os.File, bool) *pipe { return nil }

func (*pipe) inspect(time.Duration) (isEmpty, readerEnded bool, err error) { return true, false, nil }
