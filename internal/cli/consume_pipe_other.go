//go:build !linux

package cli

import "os"

// inspectPipe reports an empty pipe, because only Linux tells the writer how much is unread.
func inspectPipe(*os.File) (unread int64, readerEnded bool, err error) { return 0, false, nil }
