package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// goPackage is the output of go list for one package.
type goPackage struct {
	Dir             string
	Root            string // the directory of the module, or GOROOT
	GoFiles, SFiles []string
	Module          *goModule // nil in the standard library
}

type goModule struct {
	Path, Version, Dir string
	Main               bool
	Replace            *goModule
}

// tree is a module or the standard library, with the source files of it that are linked.
type tree struct {
	root   string
	module bool
	files  []string
}

// linkedComponents returns Go and the modules that are linked into amqpd on any shipped architecture.
func linkedComponents() ([]component, error) {
	version, err := goCommand("", "env", "GOVERSION")
	if err != nil {
		return nil, err
	}
	standard := "Go's runtime and standard library, " + strings.TrimSpace(string(version))
	trees := map[string]tree{}
	// ARCHITECTURES is the variable by which packaging/package builds for other architectures.
	for _, arch := range append(strings.Fields(os.Getenv("ARCHITECTURES")), "amd64", "arm64") {
		out, err := goCommand(arch, "list", "-deps", "-pgo=off", "-buildvcs=false", "-json=Dir,Root,GoFiles,SFiles,Module", "./cmd/amqpd")
		if err != nil {
			return nil, err
		}
		for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
			var p goPackage
			if err := d.Decode(&p); err != nil {
				return nil, err
			}
			name, root := standard, p.Root
			if m := p.Module; m != nil {
				if m.Main {
					continue
				}
				name, root = m.source(), m.Dir
			}
			t := tree{root: root, module: p.Module != nil, files: trees[name].files}
			for _, file := range slices.Concat(p.GoFiles, p.SFiles) {
				t.files = append(t.files, filepath.Join(p.Dir, file))
			}
			trees[name] = t
		}
	}
	var components []component
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(trees)) {
		texts, err := trees[name].texts(name)
		components = append(components, component{name: name, texts: texts, module: trees[name].module})
		errs = append(errs, err)
	}
	return components, errors.Join(errs...)
}

// source returns the path and version of the code that is compiled, which go.mod may have replaced by a fork.
func (m *goModule) source() string {
	if m.Replace != nil && m.Replace.Version != "" {
		m = m.Replace
	}
	return m.Path + "@" + m.Version
}

// goCommand runs go with the settings of a shipped binary for that architecture.
func goCommand(arch string, args ...string) ([]byte, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], err)
	}
	return out, nil
}

var (
	licenceFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying)([-._]|$)`)
	noticeFile  = regexp.MustCompile(`(?i)^(notices?|copyright|patents|authors)([-._]|$)`)
)

// texts returns the licences and notices that apply to the linked files. A module may bundle the code of others
// in a subdirectory with its own licence, so every directory from a linked file up to the root is searched.
func (t tree) texts(name string) ([]text, error) {
	dirs := map[string]bool{t.root: true}
	for _, file := range t.files {
		for dir := filepath.Dir(file); len(dir) > len(t.root); dir = filepath.Dir(dir) {
			dirs[dir] = true
		}
	}
	if !t.module {
		// The licence here is that of BoringSSL, which needs cgo and is not linked. The Go files have Go's licence.
		delete(dirs, filepath.Join(t.root, "src/crypto/internal/boring"))
	}
	var texts []text
	var errs []error
	licensed := false
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			isLicence := licenceFile.MatchString(entry.Name())
			if entry.IsDir() || filepath.Ext(entry.Name()) == ".go" || !isLicence && !noticeFile.MatchString(entry.Name()) {
				continue
			}
			found, err := t.read(filepath.Join(dir, entry.Name()))
			if err != nil {
				return nil, err
			}
			texts = append(texts, found)
			if isLicence {
				errs = append(errs, checkLicence(name, found))
				// Some distributions move Go's licence out of GOROOT. The same text is also in src/vendor.
				licensed = licensed || dir == t.root || !t.module
			}
		}
	}
	if !licensed {
		errs = append(errs, fmt.Errorf("%s has no licence file in %s", name, t.root))
	}
	comments, err := t.licenceComments()
	return append(texts, comments...), errors.Join(append(errs, err)...)
}

func (t tree) read(path string) (text, error) {
	body, err := os.ReadFile(path)
	return text{filepath.ToSlash(path[len(t.root)+1:]), string(body)}, err
}

var (
	comment = regexp.MustCompile(`(?m)(?:^[ \t]*//.*\n)+|^/\*(?s:.*?)\*/`)
	// grants are the first words of the licences that are short enough to stand in a comment.
	grants = []string{"Permission is hereby granted", "Permission to use, copy", "Redistribution and use in source"}
)

func hasGrant(body string) bool {
	return slices.ContainsFunc(grants, func(grant string) bool { return strings.Contains(body, grant) })
}

// licenceComments returns the licences that stand in comments of the linked files, each once. A single
// file that was taken from another project often has its licence nowhere else.
func (t tree) licenceComments() ([]text, error) {
	var texts []text
	seen := map[string]bool{}
	for _, file := range slices.Compact(slices.Sorted(slices.Values(t.files))) {
		source, err := t.read(file)
		if err != nil {
			return nil, err
		}
		if !hasGrant(source.body) {
			continue
		}
		for _, body := range comment.FindAllString(source.body, -1) {
			if hasGrant(body) && !seen[body] {
				seen[body] = true
				texts = append(texts, text{"a comment in " + source.file, body})
			}
		}
	}
	return texts, nil
}
