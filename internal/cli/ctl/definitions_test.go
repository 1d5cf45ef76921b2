package ctl

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestExportDefinitions_ReplacesOnlyRegularFiles(t *testing.T) {
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "null") }))
	defer mock.Close()
	dir := t.TempDir()
	pipe, link, target := filepath.Join(dir, "pipe"), filepath.Join(dir, "link"), filepath.Join(dir, "target")
	if err := errors.Join(syscall.Mkfifo(pipe, 0o600), os.WriteFile(target, []byte("old"), 0o600), os.Symlink(target, link)); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	export := func(file string) int {
		return Run(personalTool, []string{"export_definitions", file, "--url", mock.URL}, IO{Out: &out, Err: &out})
	}
	if code := export(pipe); code != exitUsage || !strings.Contains(out.String(), "is not a regular file") {
		t.Errorf("a named pipe: exit code %d\n%s", code, &out)
	}
	if code := export(link); code != 0 {
		t.Errorf("a symbolic link: exit code %d\n%s", code, &out)
	}
	if text, err := os.ReadFile(target); string(text) != "null" {
		t.Errorf("the link's target has %q, %v", text, err)
	}
}
