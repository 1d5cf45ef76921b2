package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"runtime/debug"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/config"
	"amqpd/internal/config/parse"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/logfile"
)

// logs holds a node's log and audit log.
type logs struct {
	log   *slog.Logger
	audit *slog.Logger // nil if audit records go to log

	level, auditLevel *slog.LevelVar // the minimum levels

	lines      *logfile.Writer // the destination of log
	auditLines *logfile.Writer // the destination of audit, or nil
	crashes    bool            // the log file also gets the panics of the process
}

// openLogs opens the log and the audit log.
func openLogs(c *config.Config, stderr io.Writer) (logs, error) {
	lines := logfile.New(stderr)
	var unopened error
	if c.LogFile != "" {
		from := c.Source("log-file")
		if strings.HasPrefix(from, "log.") || strings.HasPrefix(from, "RABBITMQ_") { // RabbitMQ creates the directory
			_ = disk.MkdirAll(filepath.Dir(c.LogFile), 0o750) // opening the file reports any problem
		}
		switch file, err := logfile.Open(c.LogFile); {
		case err == nil:
			lines = file
		case c.LogFileImplied: // earlier releases ignored such a directory, and a node that has started with it must go on starting
			unopened, c.LogFile = err, ""
		default:
			return logs{}, fmt.Errorf("log-file: cannot append to %s: %w", c.LogFile, parse.PlainCause(err))
		}
	}
	l := logs{lines: lines, level: &slog.LevelVar{}, auditLevel: &slog.LevelVar{}}
	l.setLevel(c.LogLevel)
	l.log = newLogger(c, lines, l.level)
	l.begin(c, lines, "log")
	if unopened != nil {
		l.log.Warn("the log directory cannot be used, so the log goes to standard error", "error", unopened)
	}

	if c.AuditLog == "" {
		return l, nil
	}
	lines, err := logfile.Open(c.AuditLog)
	if err != nil {
		return logs{}, errors.Join(fmt.Errorf("audit-log: cannot append to %s: %w", c.AuditLog, parse.PlainCause(err)), l.close())
	}
	l.audit, l.auditLines = newLogger(c, lines, l.auditLevel), lines
	l.begin(c, lines, "audit log")
	return l, nil
}

// auditHandler returns the destination of audit entries.
func (l *logs) auditHandler() slog.Handler {
	if l.audit != nil {
		return l.audit.Handler()
	}
	return quietFirstStart{l.log.Handler()}
}

// quietFirstStart keeps the audit entries of a first start out of the main log, which has one line for
// all of them.
type quietFirstStart struct{ slog.Handler }

// Handle implements slog.Handler.
func (h quietFirstStart) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key == "peer" && a.Value.String() == broker.FirstStart {
			return nil
		}
	}
	return h.Handler.Handle(ctx, r)
}

// setLevel sets the minimum level. The audit log always includes info.
func (l *logs) setLevel(level slog.Level) {
	l.level.Set(level)
	l.auditLevel.Set(min(level, slog.LevelInfo))
}

// begin starts a log's writer. Write errors are logged, and appear once the log is writable again.
func (l *logs) begin(c *config.Config, lines *logfile.Writer, name string) {
	log := l.log
	onError := func(err error) {
		log.Error("cannot write the "+name+"; lines are buffered, and dropped when the buffer is full", "file", lines.Path(), "error", parse.PlainCause(err))
	}
	gap := func(missing uint64) []byte {
		var line bytes.Buffer
		newLogger(c, &line, slog.LevelWarn).Warn("lines are missing here: they came faster than they could be written", "lines", missing)
		return line.Bytes()
	}
	lines.Start(gap, onError)
}

// writers returns the writers in use.
func (l *logs) writers() []*logfile.Writer {
	if l.auditLines == nil {
		return []*logfile.Writer{l.lines}
	}
	return []*logfile.Writer{l.lines, l.auditLines}
}

// reopen reopens the log files by name. If a file cannot be opened, the old one stays in use.
func (l *logs) reopen() {
	for _, w := range l.writers() {
		w.Reopen(func(err error) {
			l.log.Error("cannot reopen the log file", "file", w.Path(), "error", err)
		})
	}
	if l.crashes {
		l.lines.Then(l.logCrashes)
	}
}

// logCrashes makes the runtime write panics to the log file as well as to standard error.
func (l *logs) logCrashes() {
	file, err := logfile.AppendTo(l.lines.Path())
	if err != nil {
		return // the log's writer reports this
	}
	defer file.Close()
	if err := debug.SetCrashOutput(file, debug.CrashOptions{}); err != nil {
		l.log.Warn("panics will not be written to the log file", "error", err)
	}
}

// flush waits until all logged lines are written, if possible.
func (l *logs) flush() {
	for _, w := range l.writers() {
		_ = w.Flush() // there is nowhere to report the error
	}
}

// dropped returns the number of lines dropped from each log.
func (l *logs) dropped() (log, audit uint64) {
	if l.auditLines != nil {
		audit = l.auditLines.Dropped()
	}
	return l.lines.Dropped(), audit
}

// close flushes and closes the files. Nothing may be logged afterwards.
func (l *logs) close() error {
	var errs []error
	for _, w := range l.writers() {
		errs = append(errs, w.Close())
	}
	return errors.Join(errs...)
}

// newLogger returns a logger that writes to out in the configured log-format.
func newLogger(c *config.Config, out io.Writer, level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if c.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(out, options))
	}
	return slog.New(slog.NewTextHandler(out, options))
}
