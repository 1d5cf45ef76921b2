package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRun_Damaged(t *testing.T) {
	dir := t.TempDir()
	used := []string{"FORMAT", "log/00000001.log", "consensus/00000003.log", "streams/1/0.seg"}
	for _, name := range append(used, "damaged/20260101T000000Z/log-1.idx", "streams/2.aside/0.seg", "consensus/00000001.log.damaged") {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, make([]byte, 10), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range [][2]string{{"", "3 files of 30"}, {"--delete", "add --raft"}, {"--delete", "1 files of 10"}, {"", "1 files of 10"}, {"--delete --raft", "0 files"}} {
		out, err := amqpd(t, append([]string{"damaged", "--data-dir", dir}, strings.Fields(step[0])...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), step[1]) {
			t.Errorf("%q: %v\n%s", step[0], err, out)
		}
	}
	for _, name := range used {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	if amqpd(t, "damaged", "--delete", "--data-dir", t.TempDir()).Run() == nil {
		t.Error("another kind of directory was accepted")
	}
}
