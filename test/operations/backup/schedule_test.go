package backup

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const lastBackup = "/api/global-parameters/internal_last_backup"

func files(t *testing.T, dir, pattern string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	must.OK(t, err)
	return names
}

func archives(t *testing.T, dir string) []string { return files(t, dir, "amqpd-0*.tar.zst") }

// expectIntact checks that dir has just the archives of want, and that each can be restored.
func expectIntact(t *testing.T, dir string, want []string) {
	t.Helper()
	got := archives(t, dir)
	if !slices.Equal(got, want) {
		t.Fatalf("the archives are %q, want %q", got, want)
	}
	for _, name := range got {
		run(t, nil, 0, args("restore", "--check", name), "The archive is intact")
	}
}

// background starts a command that ends with the test.
func background(t *testing.T, arguments ...string) *exec.Cmd {
	t.Helper()
	cmd := amqpd.Command(arguments...)
	must.OK(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return cmd
}

func reportsBackup(t *testing.T, n *node.Node) bool {
	t.Helper()
	response, err := http.Get("http://" + n.Metrics + "/metrics")
	must.OK(t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	must.OK(t, err)
	return bytes.Contains(page, []byte("\namqpd_backup_last_success_timestamp_seconds 1"))
}

func TestKeepRemovesOnlyItsOwnOldArchives(t *testing.T) {
	t.Parallel()
	n, dir := amqpd.Start(t), t.TempDir()
	fill(t, n, "q", nil, 3, 10)
	run(t, n, 0, args("backup", filepath.Join(dir, "amqpd-manual.tar.zst")))
	for _, wrong := range []string{"--keep=0", "--keep=x", "--every=5m", "--keep=1 --every=5", "--keep=1 --every="} {
		run(t, n, 78, append(args("backup", dir), strings.Fields(wrong)...))
	}
	if reportsBackup(t, n) {
		t.Error("the metric exists without a scheduled backup")
	}
	run(t, n, 0, args("backup", "--keep", "2", dir), "Wrote and verified", "3 messages")
	run(t, n, 0, args("backup", "--keep", "2", dir))
	run(t, n, 0, args("backup", "--keep", "2", dir), "Removed amqpd-000001-")
	good := files(t, dir, "amqpd-00000[23]-*")

	n.Ask(http.MethodDelete, "/api/queues/%2F/q", "")
	run(t, n, 0, args("backup", "--keep", "1", dir), ".empty.tar.zst", "keeping 2 archives")
	other := amqpd.Start(t)
	other.Ask(http.MethodPost, "/api/definitions", string(n.Ask(http.MethodGet, "/api/definitions", ""))) // with the cluster's ID
	fill(t, other, "q", nil, 1, 10)
	run(t, other, 0, args("backup", "--keep", "1", dir), "keeping 2 archives")
	expectIntact(t, dir, append(good, files(t, dir, "amqpd-00000[45]-*")...))
	if len(good) != 2 || len(files(t, dir, "amqpd-*")) != 5 {
		t.Errorf("the files are %q", files(t, dir, "*"))
	}
	if bytes.Contains(n.Ask(http.MethodGet, "/api/definitions", ""), []byte("last_backup")) {
		t.Error("the record is exported")
	}
	run(t, n, 0, args("ctl", "clear_global_parameter", "internal_last_backup"))
	if reportsBackup(t, n) {
		t.Error("the metric outlasts its record")
	}
}

func TestKilledBackupLeavesArchivesWhole(t *testing.T) {
	t.Parallel()
	n, dir := amqpd.Start(t), t.TempDir()
	fill(t, n, "q", nil, 400, 10_000)
	run(t, n, 0, args("backup", "--keep", "1", dir))
	before, whole := archives(t, dir), n.Ask(http.MethodGet, "/api/backup", "")
	stalling := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/backup" {
			w.Write(n.Ask(r.Method, r.URL.Path, ""))
			return
		}
		w.Write(whole[:len(whole)*3/4])
		<-r.Context().Done()
	}))
	t.Cleanup(stalling.Close)
	cmd := background(t, "backup", "--keep", "1", "--url", stalling.URL, dir)
	must.Eventually(t, "a part of the archive is written", func() bool {
		return slices.ContainsFunc(files(t, dir, ".*.part.*"), func(name string) bool {
			info, err := os.Stat(name)
			return err == nil && info.Size() > 0
		})
	})
	run(t, n, 75, args("backup", "--keep", "1", dir), "another backup is writing")
	must.OK(t, cmd.Process.Kill())
	cmd.Wait()
	expectIntact(t, dir, before)
	if len(files(t, dir, ".*.part.*")) != 1 {
		t.Error("the concurrent run has removed the other's file")
	}
	run(t, nil, 75, args("backup", "--keep", "1", "--timeout", "1", "--url", stalling.URL, dir))
	expectIntact(t, dir, before)

	run(t, n, 0, args("backup", "--keep", "1", dir), "Removed amqpd-000001-")
	if len(files(t, dir, ".*.part.*")) != 0 {
		t.Error("the leftover stays")
	}
}

func TestFailedWriteLeavesArchivesWhole(t *testing.T) {
	t.Parallel()
	n, dir := amqpd.Start(t), t.TempDir()
	fill(t, n, "q", nil, 100, 10_000)
	run(t, n, 0, args("backup", "--keep", "1", dir))
	before := archives(t, dir)
	n.Ask(http.MethodDelete, lastBackup, "")
	limited := append(args("-c", `ulimit -f 200; exec "$@"`, "sh"), amqpd.Command("backup", "--keep", "1", "--data-dir", n.Data(), dir).Args...)
	out, err := exec.Command("sh", limited...).CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("cannot write the archive")) {
		t.Errorf("%v: %s", err, out)
	}
	expectIntact(t, dir, before)
	if reportsBackup(t, n) || len(files(t, dir, ".*.part.*")) != 0 {
		t.Error("the failed backup was reported, or has left its file")
	}
}

func TestEveryOutlastsANodeThatIsDown(t *testing.T) {
	t.Parallel()
	n, dir := amqpd.Start(t), t.TempDir()
	fill(t, n, "q", nil, 3, 10)
	n.Kill()
	cmd := background(t, "backup", "--every", "1s", "--keep", "2", "--data-dir", n.Data(), dir)
	for range 2 {
		n.Restart()
		before := archives(t, dir)
		must.Eventually(t, "two new archives replace the others", func() bool {
			now := archives(t, dir)
			return len(now) == 2 && !slices.Contains(before, now[0])
		})
		n.Kill()
	}
	must.OK(t, cmd.Process.Signal(syscall.SIGTERM))
	must.OK(t, cmd.Wait())
	n.Restart()
	if !reportsBackup(t, n) || !bytes.Contains(n.Ask(http.MethodGet, lastBackup, ""), []byte(`"interval":1`)) {
		t.Error("the restart has lost the record")
	}
}

func TestPartialBackupReplacesNothing(t *testing.T) {
	t.Parallel()
	nodes, dir := amqpd.StartCluster(t, 3).Nodes, t.TempDir()
	fill(t, nodes[2], "q", nil, 3, 10)
	run(t, nodes[0], 0, args("backup", "--keep", "1", dir))
	must.Eventually(t, "another node reports the backup", func() bool { return reportsBackup(t, nodes[1]) })
	good := archives(t, dir)
	nodes[0].Ask(http.MethodDelete, lastBackup, "")
	nodes[2].Stop()
	run(t, nodes[0], 0, args("backup", "--keep", "1", "--partial", dir), "replaces no other")
	expectIntact(t, dir, append(good, files(t, dir, "*.incomplete.tar.zst")...))
	if reportsBackup(t, nodes[0]) {
		t.Error("the partial backup was reported")
	}
}
