package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const timesVariable = "TEST_TIMES"

// timing is a line of the file of durations, where tabs separate the fields.
type timing struct {
	kind       string // stage, package or test
	pass, name string
	wall, cpu  float64 // seconds; a test has no CPU time of its own, because it shares its process
}

func appendTimes(times ...timing) error {
	var text []byte
	for _, t := range times {
		text = fmt.Appendf(text, "%s\t%s\t%s\t%.1f\t%.1f\n", t.kind, t.pass, t.name, t.wall, t.cpu)
	}
	return appendFile(os.Getenv(timesVariable), text)
}

// measure runs a command and records its duration. The CPU time includes all children that were waited for.
func (t *timing) measure(command ...string) error {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	began := time.Now()
	err := cmd.Run()
	if cmd.ProcessState == nil {
		return err
	}
	t.wall = time.Since(began).Seconds()
	t.cpu = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	return errors.Join(err, appendTimes(*t))
}

// runPackage runs the test binary of the package in the working directory.
func runPackage(pass string, command []string) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	t := timing{kind: "package", pass: pass, name: packageName(dir)}
	return t.measure(command...)
}

// packageName returns the path of a directory within its module.
func packageName(dir string) string {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	if err == nil || dir == filepath.Dir(dir) {
		return ""
	}
	return filepath.Join(packageName(filepath.Dir(dir)), filepath.Base(dir))
}
