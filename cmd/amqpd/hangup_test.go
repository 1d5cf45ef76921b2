package main

import (
	"net"
	"strings"
	"syscall"
	"testing"
)

// asIfOnTerminal makes a process of the command believe that it has a terminal.
const asIfOnTerminal = "TEST_HAS_TERMINAL"

func TestRun_EndsWithItsTerminal(t *testing.T) {
	for _, one := range []struct {
		name, terminal, hangup string
		ends                   bool
	}{
		{"terminal", "1", "--default-signal=HUP", true},
		{"nohup", "1", "--ignore-signal=HUP", false},
		{"timer", "", "--default-signal=HUP", false},
	} {
		t.Run(one.name, func(t *testing.T) {
			silent, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer silent.Close()
			c := amqpd(t, "events", "-f", "--url", "http://guest:guest@"+silent.Addr().String())
			c.Args = append([]string{"env", one.hangup, asIfOnTerminal + "=" + one.terminal}, c.Args...)
			c.Path = "/usr/bin/env"
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			request, err := silent.Accept() // the command now waits for an answer
			if err != nil {
				t.Fatal(err)
			}
			defer request.Close()
			c.Process.Signal(syscall.SIGHUP)
			if !one.ends { // the command lives to see its request fail
				silent.Close()
				request.Close()
			}
			err = c.Wait()
			if status := c.ProcessState.Sys().(syscall.WaitStatus); (status.Signal() == syscall.SIGTERM) != one.ends {
				t.Errorf("ended with %v", err)
			}
		})
	}
}

func TestHangup_DoesNotEndAServerOrAHalfDoneJob(t *testing.T) {
	for line, want := range map[string]bool{
		"": false, "serve": false, "rabbitmq-server": false, "standby run": false, "standby switch": false, "standby close": false,
		"standby recover": false, "restore": false, "migrate": false, "queue move": false, "queue discard": true, "consume": true,
	} {
		command, _, err := rootCommand().Find(strings.Fields(line))
		if err != nil || endsWithHangup(command, true) != want {
			t.Errorf("amqpd %s: want %t, %v", line, want, err)
		}
	}
}
