package seed

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"amqpd/internal/plumbing/textfile"
)

// Files names the definitions that a node imports at its start.
type Files struct {
	Path string // a file, a directory or a URL; "" for none
	Text []byte // the contents, if they have been fetched already
}

// Hash returns the SHA-256 of all files, in hexadecimal.
func (s Files) Hash() (string, error) {
	sum := sha256.New()
	err := s.Each(func(_ string, f io.Reader) error {
		_, err := io.Copy(sum, f)
		return err
	})
	return hex.EncodeToString(sum.Sum(nil)), err
}

// Define reports whether the files contain users and virtual hosts. Invalid
// contents are reported later, by the import.
func (s Files) Define() (users, vhosts bool, err error) {
	err = s.Each(func(_ string, f io.Reader) error {
		text, err := io.ReadAll(f)
		if err != nil {
			return fmt.Errorf("read definitions: %w", err)
		}
		text, err = textfile.JSON(text)
		if err != nil {
			return err
		}
		var file struct{ Users, Vhosts []json.RawMessage }
		_ = json.Unmarshal(text, &file)
		users = users || len(file.Users) > 0
		vhosts = vhosts || len(file.Vhosts) > 0
		return nil
	})
	return users, vhosts, err
}

// Each calls read for the file Path or, if that is a directory, for each
// file in it by name. It skips names that start with a dot, which Kubernetes uses for a volume's
// internals. The error names the file.
func (s Files) Each(read func(name string, f io.Reader) error) error {
	path := s.Path
	if path == "" {
		return nil
	}
	if text := s.Text; text != nil {
		if err := read(path, bytes.NewReader(text)); err != nil {
			return fmt.Errorf("definitions from %s: %w", path, err)
		}
		return nil
	}
	files := []string{path}
	if entries, err := os.ReadDir(path); err == nil {
		files = files[:0]
		for _, e := range entries {
			if file := filepath.Join(path, e.Name()); !strings.HasPrefix(e.Name(), ".") && !isDirectory(file) {
				files = append(files, file)
			}
		}
	}
	for _, file := range files {
		f, err := os.Open(filepath.Clean(file))
		if err != nil {
			return fmt.Errorf("definitions file: %w", err)
		}
		err = read(f.Name(), f)
		_ = f.Close()
		if err != nil {
			return fmt.Errorf("definitions file %s: %w", file, err)
		}
	}
	return nil
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().Type() == fs.ModeDir
}
