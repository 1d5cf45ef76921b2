package rabbitenv

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"amqpd/internal/plumbing/textfile"
)

// Script holds the variables that rabbitmq-env.conf sets, each with the prefix RABBITMQ_, which the script may omit.
type Script map[string]string

// presets are the variables that RabbitMQ's packages give the script, which may build on them. They count only if the script
// assigns them.
var presets = map[string]string{
	"SYS_PREFIX":           "",
	"RABBITMQ_HOME":        "/usr/lib/rabbitmq",
	"CONFIG_FILE":          UsualDir + "/rabbitmq",
	"ADVANCED_CONFIG_FILE": UsualDir + "/advanced.config",
	"ENABLED_PLUGINS_FILE": UsualDir + "/enabled_plugins",
	"MNESIA_BASE":          "/var/lib/rabbitmq/mnesia",
	"PLUGINS_DIR":          "/usr/lib/rabbitmq/plugins",
	"CONF_ENV_FILE_PHASE":  "rabbtimq-prelaunch", // RabbitMQ's spelling
}

// The shell prints all variables when it ends, also if the script calls exit. Its trace goes to standard error, with the
// script's own output.
const (
	beforeScript = `exec 3>&1 >&2; trap 'command -p env -0 >&3' EXIT; PS4='+ '; set -ax; `
	afterScript  = `; exit 0`
	// runFile runs the file as RabbitMQ does.
	runFile = `. "$0"`
	// runText is for a file from Windows, whose text had to be converted. The function lets the script use return.
	runText = `set +x; script() { eval "$1"; }; script "set -x; $1"`
)

// Run runs the script at path in the given environment. A script that does not exist sets nothing.
func Run(path string, env map[string]string) (Script, error) {
	if _, err := os.Stat(path); err != nil && !errors.Is(err, fs.ErrPermission) {
		return Script{}, nil
	}
	shell, err := shellFor(path)
	if err != nil {
		return nil, unreadable(path, err)
	}
	given := maps.Clone(presets)
	maps.Copy(given, env)
	for name, value := range given {
		shell.Env = append(shell.Env, name+"="+value)
	}
	var trace strings.Builder
	shell.Stderr = &trace
	output, err := shell.Output()
	if err != nil {
		return nil, unreadable(path, shellError(trace.String(), err))
	}
	return setByScript(string(output), given, assignedNames(trace.String())), nil
}

// shellFor returns the command that runs the script at path.
func shellFor(path string) (*exec.Cmd, error) {
	original, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text := textfile.WithLF(textfile.Decode(original)) // not checked, because the shell accepts any encoding in a comment
	if !bytes.Equal(text, original) {
		return exec.Command("sh", "-c", beforeScript+runText+afterScript, path, string(text)), nil
	}
	if !strings.Contains(path, "/") { // the shell would search PATH
		path = "./" + path
	}
	return exec.Command("sh", "-c", beforeScript+runFile+afterScript, path), nil
}

// shellError returns the shell's last message. The rest of the trace is left out, because it can contain passwords.
func shellError(trace string, status error) error {
	lines := strings.Split(strings.TrimSpace(trace), "\n")
	for _, line := range slices.Backward(lines) {
		if line != "" && !strings.HasPrefix(line, "+") {
			return errors.New(line)
		}
	}
	return status
}

// assignment matches the assignment of a variable in a line of the shell's trace. bash may put it in quotes behind export.
var assignment = regexp.MustCompile(` '?(\w+)=`)

// assignedNames returns the variables that the trace of a script assigns, also in the files that the script has run.
func assignedNames(trace string) map[string]bool {
	names := map[string]bool{}
	for line := range strings.Lines(trace) {
		if !strings.HasPrefix(line, "+") {
			continue
		}
		for _, match := range assignment.FindAllStringSubmatch(line, -1) {
			names[match[1]] = true
		}
	}
	return names
}

// setByScript picks the script's variables from all that the shell had at its end. A variable that was only inherited, such as
// USERNAME, must not count. But the script may assign the inherited value, as it does if systemd has loaded the same file.
func setByScript(variables string, given map[string]string, assigned map[string]bool) Script {
	set := Script{}
	for line := range strings.SplitSeq(variables, "\x00") {
		name, value, _ := strings.Cut(line, "=")
		countsAnyway := name == prefixed(name) || slices.Contains(ServerArguments, name) // from the environment
		if value == given[name] && (countsAnyway || !assigned[name]) {
			continue
		}
		if set[prefixed(name)] == "" || name == prefixed(name) { // of both forms, the one with the prefix wins
			set[prefixed(name)] = strings.TrimRight(value, "\r")
		}
	}
	return set
}
