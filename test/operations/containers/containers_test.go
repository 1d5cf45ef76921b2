package containers

import (
	"bytes"
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"amqpd/test/node"
)

var (
	binary *node.Binary
	update = flag.Bool("update", false, "write down what comes of each setup with RabbitMQ")
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(node.Main(m, &binary))
}

// rabbitMQBin is the directory of RabbitMQ's programs on Debian.
const rabbitMQBin = "/usr/lib/rabbitmq/bin"

// service is one service of a compose file.
type service struct {
	Image       string
	Hostname    string
	Environment yaml.Node
	Volumes     []string
	Healthcheck struct{ Test yaml.Node }
}

func TestContainers(t *testing.T) {
	node.Apart(t, namespaces(), "curl", "jq")
	files, err := filepath.Glob("testdata/*/compose.yaml")
	if err != nil || len(files) < 10 {
		t.Fatalf("%d setups: %v", len(files), err)
	}
	withRabbitMQ := *update || os.Getenv("CONTAINERS_RABBITMQ") != ""
	_, err = os.Stat(rabbitMQBin)
	if withRabbitMQ && err != nil {
		t.Fatalf("needs Debian's rabbitmq-server: %v", err)
	}
	ours := install(t)
	for _, file := range files {
		setup := filepath.Dir(file)
		outcome := filepath.Join(setup, "outcome.txt")
		t.Run(filepath.Base(setup), func(t *testing.T) {
			if withRabbitMQ {
				t.Run("RabbitMQ", func(t *testing.T) {
					got := run(t, setup, rabbitMQBin)
					if *update {
						if err := os.WriteFile(outcome, []byte(got), 0o644); err != nil {
							t.Fatal(err)
						}
					}
					compare(t, outcome, got)
				})
			}
			t.Run("amqpd", func(t *testing.T) { compare(t, outcome, run(t, setup, ours)) })
		})
	}
}

// install copies amqpd and its links to a new directory, and returns the directory.
func install(t *testing.T) string {
	t.Helper()
	ours := t.TempDir()
	path, err := filepath.Abs(binary.Command().Path)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("../../../packaging/install", path, ours).CombinedOutput(); err != nil { // as in the image
		t.Fatalf("%v: %s", err, out)
	}
	return ours
}

// compare checks the output of a setup against the file outcome.
func compare(t *testing.T, outcome, got string) {
	t.Helper()
	want, err := os.ReadFile(outcome)
	if err != nil || string(want) != got {
		t.Errorf("wanted (%v):\n%s\ngot:\n%s", err, want, got)
	}
}

// namespaces returns the arguments of unshare that run command in a container.
func namespaces(command ...string) []string {
	args := []string{"--mount", "--net", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-root-user")
	}
	return append(args, command...)
}

// run starts a setup with the programs in the given directory, and returns the output of its test.sh.
func run(t *testing.T, setup, programs string) string {
	t.Helper()
	s := broker(t, setup)
	dir, err := filepath.Abs(setup)
	if err != nil {
		t.Fatal(err)
	}
	script, err := filepath.Abs("container.sh")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 12*node.Patience)
	defer cancel()
	c := exec.CommandContext(ctx, "unshare", namespaces("bash", script, dir, programs, or(s.Hostname, "container"), health(s))...)
	c.Env = append(environment(t, &s.Environment), "PATH="+os.Getenv("PATH"), "MOUNTS="+mounts(dir, s.Volumes))
	if programs == rabbitMQBin {
		// Erlang's busy waiting keeps yielding the core, so on a loaded machine RabbitMQ would need minutes to start.
		c.Env = append(c.Env, "ERL_FLAGS=+sbwt none +sbwtdcpu none +sbwtdio none")
	}
	var out, stderr bytes.Buffer
	c.Stdout, c.Stderr = &out, &stderr
	if err := c.Run(); err != nil {
		t.Fatalf("%v\n%s\n%s", err, out.String(), stderr.String())
	}
	return out.String()
}

// broker returns the service of a setup's compose file that runs the broker.
func broker(t *testing.T, setup string) service {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(setup, "compose.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Services map[string]service }
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	for _, s := range file.Services {
		if strings.HasPrefix(s.Image, "rabbitmq:") {
			return s
		}
	}
	t.Fatalf("%s has no broker", setup)
	return service{}
}

// fallback matches a shell variable with a default value, ${NAME:-default}.
var fallback = regexp.MustCompile(`\$\{\w+:-([^}]*)\}`)

// environment reads a service's variables from a YAML map or from a list of NAME=value.
func environment(t *testing.T, from *yaml.Node) (list []string) {
	t.Helper()
	pairs, lines := map[string]string{}, []string{}
	switch from.Kind {
	case yaml.MappingNode:
		if err := from.Decode(&pairs); err != nil {
			t.Fatal(err)
		}
	case yaml.SequenceNode:
		if err := from.Decode(&lines); err != nil {
			t.Fatal(err)
		}
	}
	for name, value := range pairs {
		lines = append(lines, name+"="+value)
	}
	for _, line := range lines {
		list = append(list, fallback.ReplaceAllString(line, "$1"))
	}
	return list
}

// mounts returns one line for each bind mount of a setup, with its source and target. Named volumes
// are left out, so they start empty.
func mounts(dir string, volumes []string) string {
	var lines []string
	for _, v := range volumes {
		if parts := strings.Split(v, ":"); strings.HasPrefix(parts[0], ".") {
			lines = append(lines, filepath.Join(dir, parts[0])+"\t"+parts[1])
		}
	}
	return strings.Join(lines, "\n")
}

// health returns the command of a service's health check, which compose files write in three forms.
func health(s service) string {
	var text string
	var words []string
	if s.Healthcheck.Test.Decode(&text) == nil && text != "" {
		return text
	}
	if s.Healthcheck.Test.Decode(&words) == nil && len(words) > 1 {
		return strings.Join(words[1:], " ")
	}
	return "true"
}

// or returns text, or otherwise if text is empty.
func or(text, otherwise string) string {
	if text == "" {
		return otherwise
	}
	return text
}
