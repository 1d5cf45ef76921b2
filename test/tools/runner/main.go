// Command runner is how make calls go test. It prints progress, the output of failed tests and a summary.
//
//	runner test PASS ARGUMENT...   go test ARGUMENT...; PASS names the run, such as "race"
//	runner stages STAGE...         make each target, also after a failure; those joined by + run side by side
//	runner skips LIST...           print the tests that no pass has run, and fail if no LIST allows one
//
// If TEST_RECORD names a file, each pass appends a line for every test to it, which is what skips reads. If TEST_TIMES
// names one, it gets the duration of every stage, package and test.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
)

const recordVariable = "TEST_RECORD"

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) > 2 && args[0] == "test":
		err = runPass(args[1], args[2:])
	case len(args) > 1 && args[0] == "stages":
		err = runStages(os.Stdout, args[1:], makeStage)
	case len(args) > 2 && args[0] == "package": // called by go test
		err = runPackage(args[1], args[2:])
	case len(args) > 1 && args[0] == "skips":
		err = checkSkipFiles(os.Getenv(recordVariable), args[1:])
	default:
		err = errors.New("usage: runner (test PASS ARGUMENT... | stages STAGE... | skips LIST...)")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runPass(name string, args []string) error {
	// The compiler is faster with fewer garbage collections. The tests keep the caller's setting,
	// because some measure memory.
	restore := "-exec=env -u GOGC"
	if percent := os.Getenv("GOGC"); percent != "" {
		restore = "-exec=env GOGC=" + percent
	}
	if os.Getenv(timesVariable) != "" {
		self, err := os.Executable()
		if err != nil {
			return err
		}
		restore += " '" + self + "' package " + name
		args = append([]string{"-count=1"}, args...) // a cached result has no duration
	}
	cmd := exec.Command("go", append([]string{"test", "-json", restore}, args...)...)
	cmd.Env = append(os.Environ(), "GOGC=400")
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	p := newPass(name, os.Stdout)
	p.follow(events)
	return errors.Join(p.summarize(), cmd.Wait(), appendRecord(os.Getenv(recordVariable), p.results), appendTimes(p.times...))
}
