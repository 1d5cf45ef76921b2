package server

import (
	"log/slog"
	"net"
	"time"

	"amqpd/internal/plumbing/logfile"
)

// supervisor reports the node's state to systemd, if systemd started the node with Type=notify.
type supervisor struct {
	log    *slog.Logger
	socket string // "" if there is no systemd to report to
	shown  string // the status line that was sent last
}

// status sets the line that systemctl status shows. "" removes it.
func (s *supervisor) status(text string) {
	if text = logfile.OneLine(text); text != s.shown {
		s.shown = text
		s.notify("STATUS=" + text)
	}
}

// notify sends one sd_notify(3) assignment.
func (s *supervisor) notify(state string) {
	if s.socket == "" {
		return
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: s.socket, Net: "unixgram"})
	if err == nil {
		defer c.Close()
		_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // cannot fail on a socket
		_, err = c.Write([]byte(state))
	}
	if err != nil {
		s.log.Warn("could not report the node's state to systemd", "state", state, "error", err)
	}
}
