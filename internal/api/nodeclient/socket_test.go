package nodeclient

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSocket_ThroughASymlink(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", longestPath))
	var l net.Listener
	err := errors.Join(os.Mkdir(dir, 0o700), withSymlink(dir, func(path string) (err error) {
		l, err = net.Listen("unix", path)
		return err
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := Dial(dir)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	if _, err := os.Stat(filepath.Join(l.Addr().String(), "../..")); err == nil {
		t.Error("the temporary directory is left")
	}
}
