package node

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"amqpd/test/internal/must"
)

const mainPackage = "amqpd/cmd/amqpd"

// Binary is an amqpd that was built for the tests of one package.
type Binary struct {
	dir     string
	path    string
	sources []string // the files and directories whose change outdates a test result
	noted   sync.Once
}

// Build builds amqpd from this source tree into a temporary directory. If AMQPD_BINARY is set, Build
// uses that binary instead: make builds it once for all packages.
func Build() (*Binary, error) {
	if path := os.Getenv("AMQPD_BINARY"); path != "" {
		_, err := os.Stat(path)
		return &Binary{path: path, sources: []string{path}}, err
	}
	dir, err := os.MkdirTemp("", "amqpd-test")
	if err != nil {
		return nil, err
	}
	b := &Binary{dir: dir, path: filepath.Join(dir, "amqpd")}
	// With the compiler's profile, every package would be compiled once more, because the tests are compiled without it.
	build := exec.Command("go", "build", "-pgo=off", "-o", b.path, mainPackage)
	if out, err := build.CombinedOutput(); err != nil {
		b.Remove()
		return nil, fmt.Errorf("building amqpd: %w\n%s", err, out)
	}
	b.sources, err = listSources()
	if err != nil {
		b.Remove()
		return nil, fmt.Errorf("listing the sources of amqpd: %w", err)
	}
	return b, nil
}

// At returns the Binary at path, for example a released version.
func At(path string) *Binary { return &Binary{path: path} }

// Run runs amqpd with arguments until it exits, and returns its combined standard output and standard
// error, and its exit code.
func (b *Binary) Run(t testing.TB, arguments ...string) (out string, code int) {
	t.Helper()
	run := b.Command(arguments...)
	late := time.AfterFunc(must.Timeout, func() { run.Process.Kill() })
	defer late.Stop()
	text, err := run.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("amqpd %v: %v", arguments, err)
	}
	return string(text), run.ProcessState.ExitCode()
}

// Command returns a command that runs amqpd with arguments.
func (b *Binary) Command(arguments ...string) *exec.Cmd {
	b.noted.Do(b.noteSources)
	return exec.Command(b.path, arguments...)
}

// Remove deletes the temporary directory.
func (b *Binary) Remove() { os.RemoveAll(b.dir) }

// Main implements a package's TestMain: it builds amqpd into *binary, runs the tests and cleans up. It
// returns the exit code.
func Main(m *testing.M, binary **Binary) int {
	built, err := Build()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer built.Remove()
	*binary = built
	return m.Run()
}
