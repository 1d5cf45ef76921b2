package rabbitenv

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// UsualDir is the directory of RabbitMQ's configuration.
const UsualDir = "/etc/rabbitmq"

// scripts maps a path to a function that runs that script once. A command that waits for a node looks for it ten times a second.
var scripts sync.Map

// OfTool returns the variables of a command line tool. The lookup works even if there is an error, and then has the environment
// alone. A user who may not read the script can still reach a node by other means, so a tool reports the error only if it fails.
func OfTool() (Lookup, error) {
	path := cmp.Or(os.Getenv(FileVariable), filepath.Join(UsualDir, FileName))
	run, _ := scripts.LoadOrStore(path, sync.OnceValues(func() (Script, error) { return Run(path, Environment()) }))
	script, err := run.(func() (Script, error))()
	return script.Below(os.Getenv), err
}

// Get returns the first of some variables that is set for a command line tool, also through NAME_FILE, or "".
func Get(names ...string) string {
	get, _ := OfTool()
	for _, name := range names {
		if value, _, _ := get.OrFile(name); value != "" { // the node reports a file that cannot be read
			return value
		}
	}
	return ""
}

// Environment returns the environment variables of this process.
func Environment() map[string]string {
	env := map[string]string{}
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		env[name] = os.Getenv(name)
	}
	return env
}
