package node

import (
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
)

// listSources returns go.mod and the directories of this module's packages that amqpd is built from.
func listSources() ([]string, error) {
	const format = "{{if and .Module .Module.Main}}{{.Module.GoMod}}\n{{.Dir}}{{end}}"
	out, err := exec.Command("go", "list", "-deps", "-pgo=off", "-f", format, mainPackage).Output()
	return strings.Split(strings.TrimSpace(string(out)), "\n"), err
}

// noteSources makes the cached result of go test depend on the broker's sources, which a child process has compiled. The cache
// records the sizes and times of the files in each directory that a test reads, but nothing that happens before m.Run.
func (b *Binary) noteSources() {
	for _, path := range b.sources {
		_ = filepath.WalkDir(path, func(string, fs.DirEntry, error) error { return nil }) // subdirectories have embedded files
	}
}
