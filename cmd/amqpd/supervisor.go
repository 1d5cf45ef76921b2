package main

import (
	"log/slog"
	"net"
	"os"
	"time"
)

// supervisor passes the node's state on to systemd, where that started the node and waits for it (Type=notify).
type supervisor struct {
	log   *slog.Logger
	shown string // the status line that was sent last
}

// status sets the line that systemctl status shows. "" removes it.
func (s *supervisor) status(text string) {
	if text = oneLine(text); text != s.shown {
		s.shown = text
		tellSupervisor("STATUS="+text, s.log)
	}
}

// tellSupervisor sends one assignment of sd_notify(3).
func tellSupervisor(state string, log *slog.Logger) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err == nil {
		defer c.Close()
		_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // a socket takes any
		_, err = c.Write([]byte(state))
	}
	if err != nil {
		log.Warn("systemd does not know the node's state", "state", state, "error", err)
	}
}
