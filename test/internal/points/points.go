// Package points runs a standby as a real process, and compares its points with full backups.
package points

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/api/archive"
	"amqpd/internal/cli/standby"
	"amqpd/internal/stream"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Standby is amqpd standby run.
type Standby struct {
	Dir string

	t       *testing.T
	binary  *node.Binary
	flags   []string
	logFile string
	process *exec.Cmd
}

// URL returns the URL of the HTTP APIs of some nodes, for guest.
func URL(nodes ...*node.Node) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "http://guest:guest@"+n.HTTP)
	}
	return strings.Join(urls, ",")
}

// Start starts a standby with a new directory, and a round every 100 ms unless the flags say otherwise. The end of the test kills it.
func Start(t *testing.T, binary *node.Binary, url string, flags ...string) *Standby {
	return StartIn(t, binary, filepath.Join(t.TempDir(), "copy"), url, flags...)
}

// StartIn is like Start for a given directory.
func StartIn(t *testing.T, binary *node.Binary, dir, url string, flags ...string) *Standby {
	s := &Standby{Dir: dir, t: t, binary: binary, logFile: filepath.Join(t.TempDir(), "log")}
	s.flags = append([]string{"--interval=100ms"}, flags...)
	s.Restart(url)
	t.Cleanup(func() {
		s.Kill()
		if t.Failed() {
			t.Logf("the standby's log:\n%s", s.Log())
		}
	})
	return s
}

// Restart kills the standby if it runs, and starts it in the same directory.
func (s *Standby) Restart(url string) {
	s.Kill()
	log, err := os.OpenFile(s.logFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	must.OK(s.t, err)
	defer log.Close()
	s.process = s.binary.Command(append([]string{"standby", "run", s.Dir, "--url", url}, s.flags...)...)
	s.process.Stderr = log
	must.OK(s.t, s.process.Start())
}

// Kill kills the standby with SIGKILL.
func (s *Standby) Kill() {
	if s.process != nil {
		_ = s.process.Process.Kill()
		_ = s.process.Wait()
		s.process = nil
	}
}

// Pid returns the ID of the standby's process.
func (s *Standby) Pid() int { return s.process.Process.Pid }

// Log returns what the standby has logged in all its runs.
func (s *Standby) Log() string {
	text, _ := os.ReadFile(s.logFile)
	return string(text)
}

// Status returns the standby's status.
func (s *Standby) Status() standby.Status {
	d, err := standby.Open(s.Dir)
	if err != nil { // the standby is just starting
		return standby.Status{}
	}
	defer d.Close()
	status, _ := d.Status(s.t.Context())
	return status
}

// Take has the standby take a complete point now, and repeats that until it succeeds.
func (s *Standby) Take() (p standby.Point) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) {
		var err error
		p, err = standby.Reach(s.Dir).TakePoint(s.t.Context())
		return err == nil, err
	})
	return p
}

// Contents has a line for each message, key and stored offset of an archive, by source. The definitions are under "definitions".
type Contents map[string][]string

// Read returns the contents of a point.
func (s *Standby) Read(p standby.Point) Contents {
	s.t.Helper()
	d, err := standby.Open(s.Dir)
	must.OK(s.t, err)
	defer d.Close()
	export, err := d.Export(p, standby.ExportOptions{})
	must.OK(s.t, err)
	from, err := export.Open()
	must.OK(s.t, err)
	defer from.Close()
	return readArchive(s.t, from)
}

// Equals takes a point, and fails unless the point equals a full backup of a node that no client changes meanwhile.
//
// A node does some work a moment after a client has left, such as deleting its queues. So the point is taken between two
// backups, and only a point whose two backups are equal is judged.
func (s *Standby) Equals(n *node.Node) (p standby.Point) {
	s.t.Helper()
	backup := func() Contents { return readArchive(s.t, bytes.NewReader(n.Ask(http.MethodGet, "/api/backup", ""))) }
	var want Contents
	must.Await(s.t, func() (bool, any) {
		before := backup()
		p = s.Take()
		want = backup()
		return maps.EqualFunc(before, want, slices.Equal), "the node keeps changing"
	})
	got := s.Read(p)
	for source, lines := range want {
		if !slices.Equal(got[source], lines) {
			s.t.Errorf("%s: the point has %d lines, and a backup %d:\n%.1000q\n%.1000q", source, len(got[source]), len(lines), got[source], lines)
		}
	}
	if len(got) != len(want) {
		s.t.Errorf("the point has %d sources, and a backup %d", len(got), len(want))
	}
	return p
}

// readArchive leaves out the redelivered flags and delivery counts, which a standby does not follow, and the exact
// times, which are converted between two clocks.
func readArchive(t *testing.T, from io.Reader) Contents {
	t.Helper()
	r, err := archive.NewReader(from)
	must.OK(t, err)
	contents := Contents{"definitions": {string(r.Definitions), fmt.Sprintf("%s", r.Manifest.Positions)}}
	for _, source := range r.Manifest.Sources {
		contents[source.String()] = nil
	}
	for {
		block, err := r.Next()
		if errors.Is(err, io.EOF) {
			return contents
		}
		must.OK(t, err)
		source := r.Manifest.Sources[block.Source]
		contents[source.String()] = append(contents[source.String()], describe(t, source, block.Data)...)
	}
}

func describe(t *testing.T, source archive.Source, block []byte) (lines []string) {
	if !source.Stream {
		messages, err := archive.Parse(nil, block)
		must.OK(t, err)
		for _, m := range messages {
			lines = append(lines, fmt.Sprintf("%x state %d, expires %t, waits %t: %s", m.Key, m.State, m.Time != 0, m.Due != 0, m.Payload))
		}
		return lines
	}
	items, _, err := archive.ParseItems(block)
	must.OK(t, err)
	for _, it := range items {
		if it.Kind != archive.Chunk {
			lines = append(lines, fmt.Sprint(it.Kind, " ", it.Value, " ", string(it.Data)))
			continue
		}
		offset := stream.Record(it.Data).First()
		for e := range stream.Record(it.Data).Entries() {
			lines = append(lines, fmt.Sprintf("offset %d: %s", offset, e.Data))
			offset += uint64(e.Messages)
		}
	}
	return lines
}
