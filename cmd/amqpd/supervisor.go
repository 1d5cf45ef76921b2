package main

import (
	"log/slog"
	"net"
	"os"
	"time"
)

// supervisor reports the node's state to systemd, if systemd started the node with Type=notify.
type supervisor struct {
	log   *slog.Logger
	shown string // the status line that was sent last
}

// status sets the line that systemctl status shows. "" removes it.
func (s *supervisor) status(text string) {
	if text = oneLine(text); text != s.shown {
		s.shown = text
		notifySupervisor("STATUS="+text, s.log)
	}
}

// notifySupervisor sends one sd_notify(3) assignment.
func notifySupervisor(state string, log *slog.Logger) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err == nil {
		defer c.Close()
		_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // cannot fail on a socket
		_, err = c.Write([]byte(state))
	}
	if err != nil {
		log.Warn("could not report the node's state to systemd", "state", state, "error", err)
	}
}
