package cli

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

var (
	binary *node.Binary
	record = flag.Bool("record", false, "write down what RabbitMQ's own commands do")
	update = flag.Bool("update", false, "write down what amqpd does where it answers otherwise for a reason")
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(node.Main(m, &binary))
}

// names lists the program names under which amqpd runs RabbitMQ's commands.
var names = []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-upgrade"}

// answer is the output and exit code of a command line.
type answer struct {
	out, stderr []string // lines of standard output and standard error
	code        int
}

// block is one command line or client action, with its expected result.
type block struct {
	comment  []string // lines above it that begin with #
	line     string   // as written in the file, including its $ or @
	rabbitMQ answer   // RabbitMQ's result
	reason   string   // why amqpd's result differs; "" if it does not
	amqpd    answer   // amqpd's result, if reason is set
}

// readBlocks parses a file in testdata.
func readBlocks(t *testing.T, path string) (blocks []*block) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var comment []string
	var to *answer
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		kind, rest := line, ""
		if len(line) > 1 {
			kind, rest = line[:2], line[2:]
		}
		switch kind {
		case "":
		case "# ":
			comment = append(comment, line)
		case "$ ", "@ ":
			b := &block{comment: comment, line: line}
			blocks, comment, to = append(blocks, b), nil, &b.rabbitMQ
		case "~ ":
			b := blocks[len(blocks)-1]
			b.reason, to = rest, &b.amqpd
		case "  ":
			to.out = append(to.out, rest)
		case "! ":
			to.stderr = append(to.stderr, rest)
		case "= ":
			if to.code, err = strconv.Atoi(rest); err != nil {
				t.Fatalf("%s: %q: %v", path, line, err)
			}
		default:
			t.Fatalf("%s: no such line: %q", path, line)
		}
	}
	return blocks
}

// String formats an answer for a file in testdata.
func (a answer) String() string {
	var b strings.Builder
	for _, line := range a.out {
		fmt.Fprintf(&b, "  %s\n", line)
	}
	for _, line := range a.stderr {
		fmt.Fprintf(&b, "! %s\n", line)
	}
	if a.code != 0 {
		fmt.Fprintf(&b, "= %d\n", a.code)
	}
	return b.String()
}

// String formats a block for a file in testdata.
func (b *block) String() string {
	text := strings.Join(append(b.comment, b.line), "\n") + "\n" + b.rabbitMQ.String()
	if b.reason != "" {
		text += "~ " + b.reason + "\n" + b.amqpd.String()
	}
	return text
}

// session is a shell that runs commands against a node, and an AMQP client of that node.
type session struct {
	t            *testing.T
	dir          string // the shell's working directory
	env          []string
	toRecorded   *strings.Replacer // maps the node's addresses to RabbitMQ's; nil when recording
	fromRecorded *strings.Replacer
	conn         *amqp.Connection
	ch           *amqp.Channel
}

// run runs a command line.
func (s *session) run(line string) answer {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*node.Patience)
	defer cancel()
	if s.fromRecorded != nil {
		line = s.fromRecorded.Replace(line)
	}
	sh := exec.CommandContext(ctx, "sh", "-c", line)
	var out, stderr bytes.Buffer
	sh.Dir, sh.Env, sh.Stdout, sh.Stderr = s.dir, s.env, &out, &stderr
	err := sh.Run()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) || ctx.Err() != nil {
		s.t.Fatalf("%s: %v", line, errors.Join(err, ctx.Err()))
	}
	return answer{s.lines(out.String()), s.lines(stderr.String()), sh.ProcessState.ExitCode()}
}

// lines splits text into lines, and normalizes the parts that vary between runs.
func (s *session) lines(text string) []string {
	if text == "" {
		return nil
	}
	if s.toRecorded != nil {
		text = s.toRecorded.Replace(text)
	}
	for _, v := range variableParts {
		text = v.found.ReplaceAllString(text, v.spelling)
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

// variableParts lists the patterns that differ between runs, and their placeholders.
var variableParts = []struct {
	found    *regexp.Regexp
	spelling string
}{
	{regexp.MustCompile(`<(rabbit@localhost\.)?[0-9][0-9.]*>`), "<PID>"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+ -> 127\.0\.0\.1:\d+`), "CLIENT -> NODE"},
	{regexp.MustCompile(`127\.0\.0\.1\t\d+`), "127.0.0.1\tPORT"},
	{regexp.MustCompile(`(rabbitmq|amqpd)-cluster-id-[\w-]+`), "CLUSTER-ID"},
	{regexp.MustCompile(`rabbitmqcli-\d+-rabbit@`), "rabbitmqcli-N-rabbit@"},
	{regexp.MustCompile(`(\(amqpd |'amqpd_version': ')[^)']+`), "${1}VERSION"},
}

// act performs a client action: "publish QUEUE COUNT" or "consume QUEUE TAG PREFETCH".
func (s *session) act(line string) {
	s.t.Helper()
	words := strings.Fields(line)
	n, err := strconv.Atoi(words[len(words)-1])
	switch {
	case err != nil:
	case words[0] == "publish":
		for i := range n {
			confirmed, failed := s.ch.PublishWithDeferredConfirm("", words[1], false, false, amqp.Publishing{DeliveryMode: 2, Body: []byte(strconv.Itoa(i))})
			if err = failed; err == nil {
				confirmed.Wait()
			}
		}
	case words[0] == "consume":
		if err = s.ch.Qos(n, 0, false); err == nil {
			var got <-chan amqp.Delivery
			if got, err = s.ch.Consume(words[1], words[2], false, false, false, false, nil); err == nil {
				<-got
			}
		}
	default:
		err = errors.New("no such thing")
	}
	if err != nil {
		s.t.Fatalf("%s: %v", line, err)
	}
}

// connect connects the session's client to address, if the session needs a client.
func (s *session) connect(blocks []*block, address string) {
	s.t.Helper()
	for _, b := range blocks {
		if b.line[0] != '@' || s.conn != nil {
			continue
		}
		var err error
		config := amqp.Config{Properties: amqp.Table{"product": "commands", "connection_name": "tester"}}
		if s.conn, err = amqp.DialConfig("amqp://guest:guest@"+address, config); err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { s.conn.Close() })
		if s.ch, err = s.conn.Channel(); err == nil {
			err = s.ch.Confirm(false)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestCommands(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no testdata: %v", err)
	}
	for _, path := range files {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			blocks := readBlocks(t, path)
			if *record {
				recordFile(t, path, blocks)
				return
			}
			t.Parallel()
			compare(t, blocks)
			if *update {
				writeBlocks(t, path, blocks)
			}
		})
	}
}

// recordFile runs RabbitMQ's own commands and writes their results to path.
func recordFile(t *testing.T, path string, blocks []*block) {
	s := &session{t: t, dir: t.TempDir(), env: append(os.Environ(), "PATH="+os.Getenv("RABBITMQ_COMMANDS")+":"+os.Getenv("PATH"))}
	if a := s.run("rabbitmqctl stop_app && rabbitmqctl reset && rabbitmqctl start_app"); a.code != 0 {
		t.Fatal(a)
	}
	for _, b := range blocks {
		if b.line[0] == '@' {
			s.connect(blocks, os.Getenv("AMQP_ADDR"))
			s.act(b.line[2:])
		} else {
			b.rabbitMQ = s.run(b.line[2:])
		}
	}
	writeBlocks(t, path, blocks)
}

// writeBlocks writes blocks to a file in testdata.
func writeBlocks(t *testing.T, path string, blocks []*block) {
	var text []string
	for _, b := range blocks {
		text = append(text, b.String())
	}
	if err := os.WriteFile(path, []byte(strings.Join(text, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
}

// compare runs the command lines against amqpd and checks their results. RabbitMQ lists objects in
// hash table order, so the order of lines and the position of commas in a JSON list are ignored.
func compare(t *testing.T, blocks []*block) {
	data, tools := t.TempDir(), t.TempDir()
	n := binary.StartAt(t, data, "--node-name", "rabbit@localhost", "--sync", "os")
	path, err := filepath.Abs(binary.Command().Path)
	for _, name := range names {
		err = errors.Join(err, os.Symlink(path, filepath.Join(tools, name)))
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, dir: t.TempDir(), env: append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"), "AMQPD_DATA_DIR="+data,
		"HOME="+t.TempDir(), "RABBITMQ_ERLANG_COOKIE=")} // without a cookie, commands use only the local socket
	s.toRecorded, s.fromRecorded = addressReplacers(n)
	for _, b := range blocks {
		if b.line[0] == '@' {
			s.connect(blocks, n.Addr)
			s.act(b.line[2:])
			continue
		}
		want, got := b.rabbitMQ, s.run(b.line[2:])
		if _, err := exec.LookPath("python3"); err != nil && strings.Contains(b.line, "python3") {
			t.Logf("not compared, because python3 is missing: %s", b.line) // make test-all compares it
			continue
		}
		if b.reason != "" {
			if *update {
				b.amqpd = got
			}
			want = b.amqpd
		}
		if want.code != got.code || !slices.Equal(unordered(want.out), unordered(got.out)) || !slices.Equal(want.stderr, got.stderr) {
			t.Errorf("%s\nwanted:\n%sgot:\n%s", b.line, want, got)
		}
	}
}

// addressReplacers returns replacers between the node's listeners, which use free loopback ports, and RabbitMQ's
// default listeners. toRecorded also replaces the version that the node announces.
func addressReplacers(n *node.Node) (toRecorded, fromRecorded *strings.Replacer) {
	to := []string{"interface: 127.0.0.1", "interface: [::]", "Interface: 127.0.0.1", "Interface: [::]", `"interface":"127.0.0.1"`, `"interface":"[::]"`}
	to = append(to, "3.13.7", "3.10.8")
	from := []string{}
	for port, address := range map[string]string{"5672": n.Addr, "15672": n.HTTP, "15692": n.Metrics} {
		_, number, _ := strings.Cut(address, ":")
		to, from = append(to, number, port), append(from, "listener "+port, "listener "+number)
	}
	return strings.NewReplacer(to...), strings.NewReplacer(from...)
}

// unordered returns lines in a canonical order.
func unordered(lines []string) []string {
	sorted := make([]string, len(lines))
	for i, line := range lines {
		sorted[i] = strings.TrimPrefix(line, ",")
	}
	slices.Sort(sorted)
	return sorted
}
