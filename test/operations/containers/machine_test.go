package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/test/node"
)

// instruction is one instruction of the Dockerfile, with its continuation lines joined.
type instruction struct{ verb, rest string }

// stages returns the Dockerfile's instructions by stage. The last stage has the name "".
func stages(t *testing.T) map[string][]instruction {
	t.Helper()
	text, err := os.ReadFile("../../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	all, stage := map[string][]instruction{}, "arguments"
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
		switch verb, rest, _ := strings.Cut(strings.TrimSpace(line), " "); verb {
		case "", "#":
		case "FROM":
			_, stage, _ = strings.Cut(rest, " AS ")
		default:
			all[stage] = append(all[stage], instruction{verb, rest})
		}
	}
	return all
}

// words returns the arguments of all instructions with the given verb.
func words(list []instruction, verb string) (all []string) {
	for _, i := range list {
		if i.verb == verb {
			all = append(all, strings.Fields(i.rest)...)
		}
	}
	return all
}

// built maps the results of the Dockerfile's build stage to their stand-ins in machine.sh.
var built = map[string]string{"/programs": "$PROGRAMS/.", "/LICENSES.txt": "$LICENSES"}

// licences collects the licence texts as the build stage does, and returns the path of the file.
func licences(t *testing.T) string {
	t.Helper()
	c := exec.Command("go", "-C", "../../..", "run", "./packaging/licences")
	c.Stderr = t.Output()
	text, err := c.Output()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "LICENSES.txt")
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// buildScript translates the Debian variant of the Dockerfile into commands for machine.sh. It skips
// apt-get, because this machine's packages are used.
func buildScript(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	all := stages(t)
	for _, i := range slices.Concat(all["debian"], all[""]) {
		switch fields := strings.Fields(i.rest); {
		case i.verb == "RUN" && fields[0] != "apt-get":
			fmt.Fprintf(&b, "run '%s'\n", strings.ReplaceAll(i.rest, "'", `'\''`))
		case i.verb == "COPY" && fields[0] == "--from=build":
			from, ok := built[fields[1]]
			if !ok {
				t.Fatalf("nothing stands in for %s of the build stage", fields[1])
			}
			fmt.Fprintf(&b, "copy \"%s\" %s\n", from, fields[2])
		case i.verb == "COPY":
			fmt.Fprintf(&b, "copy \"$TREE/%s\" %s\n", fields[0], fields[1])
		case i.verb == "ENV":
			fmt.Fprintf(&b, "IMAGE_ENV+=(%s)\n", i.rest)
		}
	}
	return b.String()
}

// The scenarios use this machine's programs, so they would not notice that the image lacks one.
func TestImage_PackagesAndPorts(t *testing.T) {
	all := stages(t)
	for _, test := range []struct{ stage, verb, want string }{
		{"debian", "RUN", "ca-certificates curl gosu procps python3"},
		{"alpine", "RUN", "bash ca-certificates coreutils curl procps python3 su-exec"},
		{"", "EXPOSE", "5551 5552 5671 5672 15671 15672 15692 25672 25672/udp"},
	} {
		for word := range strings.FieldsSeq(test.want) {
			if !slices.Contains(words(all[test.stage], test.verb), word) {
				t.Errorf("no %s of the stage %q has %s", test.verb, test.stage, word)
			}
		}
	}
}

func TestImage(t *testing.T) {
	for _, name := range []string{"bitnami", "operator", "standby"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runScenario(t, "testdata/image/"+name+".sh", "curl", "setpriv", "useradd")
		})
	}
}

func TestPackage(t *testing.T) {
	runScenario(t, "testdata/debian/package.sh", "dpkg", "deb-systemd-helper", "useradd")
}

// noOverlay is the exit code of machine.sh if it cannot mount an overlay file system.
const noOverlay = 125

// runScenario runs a scenario under machine.sh. The test is skipped if one of the programs is missing.
func runScenario(t *testing.T, scenario string, programs ...string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root, to run as several users")
	}
	node.Apart(t, namespaces(), append(programs, "nsenter", "chroot")...)
	tree, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 12*node.Patience)
	defer cancel()
	c := exec.CommandContext(ctx, "unshare", namespaces("bash", "machine.sh", scenario)...)
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "CALLER_PATH=" + os.Getenv("PATH"), "WORK=" + t.TempDir(), "TREE=" + tree, "PROGRAMS=" + install(t), "BUILD=" + buildScript(t)}
	c.Env = append(c.Env, "LICENSES="+licences(t))
	out, err := c.CombinedOutput()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == noOverlay {
		t.Skipf("no overlay file system here: %s", out)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
