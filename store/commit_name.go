package store

import (
	"fmt"
	"io"
	"time"

	"amqpd/internal/plumbing/disk"
)

// checkNameAfterPause is checkName before a commit, so that an idle node writes nothing more into a file that was
// removed meanwhile. A busy one checks only after each commit.
func (c *committer) checkNameAfterPause() error {
	if time.Since(c.lastSync) < time.Second {
		return nil
	}
	return c.checkName()
}

// checkName fails if the file being written was removed or replaced, since no start would find what is confirmed
// into it. The caller holds mu.
func (c *committer) checkName() error {
	if !c.lostName() {
		return nil
	}
	return fmt.Errorf("%s was removed or replaced by another program: it holds messages, and is not a text log",
		c.files.path(segmentName(c.cur.id)))
}

func (c *committer) lostName() bool {
	f, can := c.file.(disk.NameChecker)
	return can && f.LostName()
}

// writeBack restores the file being written if it has lost its name: the open file is then all that is left of its
// messages. The caller holds mu.
func (c *committer) writeBack() error {
	if c.wroteBack || !c.lostName() {
		return nil
	}
	c.wroteBack = true
	name := segmentName(c.cur.id)
	err := c.setAside(name)
	if err != nil {
		return err
	}
	return writeFile(c.files.fs, c.files.path(name), io.NewSectionReader(c.file, 0, int64(c.cur.size)))
}
