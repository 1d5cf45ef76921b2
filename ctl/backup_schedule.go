package ctl

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// backupSilence is how long a scheduled backup waits for a node that sends nothing.
	backupSilence = 10 * time.Minute
	// backupRetry is the pause after a first failure. It doubles up to the interval.
	backupRetry = 5 * time.Second
)

var errSilentNode = fmt.Errorf("the node has sent nothing for %s", backupSilence)

// backupSchedule holds the flags of a scheduled backup.
type backupSchedule struct {
	keep  int
	every time.Duration // 0 means once
}

// isScheduledBackup reports whether the call makes backups in a directory.
func (c *call) isScheduledBackup() bool {
	return c.command.name() == "backup" && (c.own.Changed("keep") || c.own.Changed("every"))
}

func (c *call) backupSchedule() (s backupSchedule, err error) {
	s.keep, err = c.number("keep", 0)
	if err != nil || s.keep < 1 {
		return s, c.misused("--keep needs the number of archives to keep, at least 1.")
	}
	if c.args[0] == "-" {
		return s, c.misused("--keep needs a directory, not standard output.")
	}
	if !c.own.Changed("every") {
		return s, nil
	}
	s.every, err = time.ParseDuration(c.text("every"))
	if err != nil || s.every < time.Second {
		return s, c.misused("--every needs a duration of at least 1s, such as 5m or 24h.")
	}
	return s, nil
}

// runScheduledBackup implements amqpd backup --keep. With --every it outlasts all failures, until a signal ends it.
func (c *call) runScheduledBackup() error {
	s, err := c.backupSchedule()
	if err != nil {
		return err
	}
	stop := c.endOnSignal()
	defer stop()
	retry := backupRetry
	for {
		began := time.Now()
		written, err := c.backupRound(s)
		if s.every == 0 {
			return err
		}
		if err != nil && c.ctx.Err() == nil {
			fmt.Fprintf(c.Err, "The backup of %s failed: %v\n", began.UTC().Format(time.RFC3339), err)
		}
		pause := s.every - time.Since(began)
		if written {
			retry = backupRetry
		} else {
			pause, retry = min(retry, s.every), min(2*retry, s.every)
		}
		select {
		case <-c.ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// backupRound makes one backup over a connection of its own, and reports whether it has added an archive.
func (c *call) backupRound(s backupSchedule) (written bool, err error) {
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	silence := time.AfterFunc(backupSilence, func() { cancel(errSilentNode) })
	defer silence.Stop()
	if c.seconds > 0 {
		timeout := time.AfterFunc(c.timeout(0), func() { cancel(fail(exitTimeout, "the backup has taken over %d s", c.seconds)) })
		defer timeout.Stop()
	}
	round := *c
	round.ctx = ctx
	err = round.reach()
	defer round.node.close()
	if err == nil {
		written, err = round.rotateBackups(s, silence)
	}
	if err != nil && !written && ctx.Err() != nil {
		err = errors.Join(errors.New("no backup was written"), context.Cause(ctx))
	}
	return written, err
}
