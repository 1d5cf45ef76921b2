package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// pageTimeout limits the time that all commands of a page may take.
const pageTimeout = 3 * time.Minute

// prelude runs before the commands of a page, and replaces the directories that they write to. In
// $1, etc is a copy of this machine's /etc, bin holds amqpd and its links, and here stands for a clone.
const prelude = `set -e
# Go keeps its toolchain, settings and caches, although HOME and PATH change.
export GOENV=$(go env GOENV) GOCACHE=$(go env GOCACHE) GOMODCACHE=$(go env GOMODCACHE)
ln -s "$(go env GOROOT)/bin/go" "$1/bin"
ip link set lo up
mount --bind "$1/etc" /etc
mount -t tmpfs none /var
mkdir -p /var/lib /var/log /var/backups /var/tmp
mount --bind "$1/bin" /usr/local/bin
cd "$1/here"
ln -s ../bin/amqpd .
export PATH=/usr/local/bin:/usr/bin:$PATH HOME=$1/here
`

var (
	block = regexp.MustCompile("(?ms)^```sh\n(.*?)^```")
	// promisedOutput matches a sentence or a text block that names lines of the commands' output.
	promisedOutput = regexp.MustCompile("(?ms)It\\sprints\\s`([^`]+)`|^```text\n(.*?)^```")
)

// namespaces holds the flags of unshare that isolate a page.
var namespaces = []string{"--map-root-user", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}

// The sh blocks of every page succeed when they are run in order.
func TestManual_CommandsRun(t *testing.T) {
	node.Apart(t, namespaces, "curl", "jq", "openssl", "python3")
	pages, err := filepath.Glob("../../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	run := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if block.Match(text) {
			run++
			t.Run(filepath.Base(page), func(t *testing.T) {
				t.Parallel()
				runPage(t, "", string(text))
			})
		}
	}
	if run < 25 {
		t.Errorf("only %d pages with commands found", run)
	}
}

// The README's example works with the node of `make run` and with the nodes of `make cluster`, which
// the reader has started in another terminal.
func TestManual_README(t *testing.T) {
	node.Apart(t, namespaces, "make", "python3")
	t.Parallel()
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	if !block.Match(readme) || !promisedOutput.Match(readme) {
		t.Fatal("the README has no example with an output")
	}
	for target, ready := range map[string]string{"run": "amqpd ready", "cluster": "cluster is ready"} {
		t.Run(target, func(t *testing.T) {
			t.Parallel()
			runPage(t, `
: >out
make -o tested `+target+` >>out 2>&1 &
until grep -q '`+ready+`' out; do kill -0 $!; sleep 0.2; done
`, string(readme))
		})
	}
}

// runPage runs the commands of setup and then those of a page, and looks for the output that the page promises.
func runPage(t *testing.T, setup, page string) {
	if strings.Contains(page, "import pika") && exec.Command("/usr/bin/python3", "-c", "import pika").Run() != nil {
		t.Skip("needs pika for /usr/bin/python3 (Debian: apt-get install python3-pika)")
	}
	if _, err := exec.LookPath("mosquitto_sub"); err != nil && strings.Contains(page, "mosquitto_sub") {
		t.Skip("needs mosquitto's clients (Debian: apt-get install mosquitto-clients)")
	}
	var commands strings.Builder
	for _, m := range block.FindAllStringSubmatch(page, -1) {
		commands.WriteString(m[1])
	}
	printed := strings.Split(runCommands(t, setup+commands.String()), "\n")
	for _, m := range promisedOutput.FindAllStringSubmatch(page, -1) {
		for want := range strings.Lines(m[1] + m[2]) {
			if !slices.ContainsFunc(printed, func(line string) bool { return sameLine(line, want) }) {
				t.Errorf("the commands did not print %q", want)
			}
		}
	}
}

// sameLine reports whether a printed line is the promised one, ignoring the widths of columns.
// A page ends a line with "…" to leave out the remaining columns, such as rates.
func sameLine(printed, promised string) bool {
	got, want := strings.Fields(printed), strings.Fields(promised)
	if last := len(want) - 1; last > 0 && want[last] == "…" {
		return len(got) > last && slices.Equal(got[:last], want[:last])
	}
	return slices.Equal(got, want)
}

// `make cluster` starts three nodes that form one cluster, stops them all when it is interrupted,
// and finds their data again at the next start.
func TestManual_MakeCluster(t *testing.T) {
	node.Apart(t, namespaces, "curl", "openssl", "make")
	t.Parallel()
	runCommands(t, `
set -m # a job gets its own process group, as in a terminal
up() {
	: >out
	make -o tested cluster >>out &
	until grep -q 'cluster is ready' out; do kill -0 $!; sleep 0.2; done
	AMQPD_DATA_DIR=amqpd-cluster/node1 amqpd ctl await_online_nodes 3
	suggested=$(grep -o '\./amqpd status .*' out)
	$suggested
}
api() { curl -fsS -u guest:guest -H 'Content-Type: application/json' "$@"; }
up
api -X PUT localhost:15672/api/queues/%2F/orders -d '{"durable":true,"arguments":{"x-queue-type":"quorum"}}'
kill -INT -- -$!
wait $! || true
for n in 1 2 3; do amqpd check --data-dir amqpd-cluster/node$n; done # fails while a node runs
up
api localhost:15674/api/queues/%2F/orders | grep -q quorum
for port in 5672 5673 5674; do : </dev/tcp/127.0.0.1/$port; done
`)
}

// runCommands runs shell commands in new namespaces until one fails, and returns their output.
func runCommands(t *testing.T, commands string) string {
	dir := t.TempDir()
	for _, name := range []string{"bin", "here"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	// The commands do not need the files that cannot be read.
	_ = exec.Command("cp", "-a", "/etc", filepath.Join(dir, "etc")).Run()
	binary := amqpd.Command().Path
	if out, err := exec.Command("../../../packaging/install", binary, filepath.Join(dir, "bin")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	clone := exec.Command("cp", "-R", "Makefile", "go.mod", "go.sum", "examples", "packaging", filepath.Join(dir, "here"))
	clone.Dir = "../../.."
	if out, err := clone.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	// The shell is PID 1 of its namespace, so all processes of the page end with it.
	c := exec.CommandContext(ctx, "unshare", slices.Concat(namespaces, []string{"bash", "-c", prelude + "set -x\n" + commands, "manual", dir})...)
	c.SysProcAttr = system.Child()
	c.WaitDelay = time.Second
	out, err := c.CombinedOutput()
	t.Logf("%s", out[max(0, len(out)-12000):])
	if err != nil {
		t.Errorf("a command failed: %v", err)
	}
	return string(out)
}
