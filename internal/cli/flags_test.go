package cli_test

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"amqpd/internal/cli"
)

// eachCommand calls visit with the words of every command that does something, such as "queue list".
func eachCommand(commands []*cobra.Command, visit func(words string, cmd *cobra.Command)) {
	for _, cmd := range commands {
		if cmd.HasSubCommands() {
			eachCommand(cmd.Commands(), visit)
		} else {
			visit(cmd.CommandPath(), cmd)
		}
	}
}

// With a virtual host that does not exist, a command that obeys --vhost fails and names that virtual host. Any other command
// must name the flag. Every command that takes --json prints JSON.
func TestEveryCommand_ObeysOrNamesTheCommonFlags(t *testing.T) {
	n := startNode(t, "node-name", "one@localhost")
	archive := filepath.Join(t.TempDir(), "backup")
	file := filepath.Join(t.TempDir(), "topology.yaml")
	if err := os.WriteFile(file, []byte("queues: [{name: q}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	samples := map[string]string{
		"apply": file + " --name a --dry-run", "export": "", "undo": "", "find": "--queue q",
		"status": "", "events": "--limit 1", "publish": "q body", "consume": "q --count 1 --timeout 1s", "trace": "--timeout 1",
		"backup": archive, "restore": archive + " --dry-run --append", "migrate": "",
		"queue list": "", "queue show": "q", "queue declare": "q", "queue peek": "q", "queue move": "q other --dry-run",
		"queue set":     "q x-max-length=9 --dry-run",
		"queue redrive": "q --dry-run", "queue mirror": "q --dry-run", "queue promote": "q --dry-run", "queue purge": "q --dry-run",
		"queue delete": "q --dry-run", "queue count": "q", "queue discard": "q --contains m --dry-run",
		"exchange list": "", "exchange show": "x", "exchange declare": "x", "exchange bind": "x q key", "exchange unbind": "x q key --dry-run",
		"exchange delete": "x --dry-run",
		"policy list":     "", "policy set": "p . max-length=5 --dry-run", "policy delete": "p --dry-run",
		"shovel list": "", "shovel add": "s from to", "shovel pause": "s", "shovel resume": "s", "shovel delete": "s --dry-run",
		"node list": "", "node drain": "one@localhost --dry-run", "node resume": "one@localhost", "node remove": "one@localhost --dry-run",
		"standby run": "copy", "standby status": t.TempDir(), "standby promote": "copy --dry-run", "standby switch": "copy --dry-run",
		"standby recover": "copy --dry-run",
		"standby close":   "--dry-run", "standby reopen": "--dry-run",
	}
	for _, line := range []string{"queue declare q", "queue declare other", "exchange declare x", "exchange bind x q key", "policy set p ^none max-length=9"} {
		n.ok(strings.Fields(line)...)
	}
	n.api(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", object{"routing_key": "q", "payload": "m", "payload_encoding": "string", "properties": object{}}, nil)
	n.ok("backup", archive)
	n.ok("shovel", "add", "s", "from", "to")
	eachCommand(cli.Commands(), func(words string, cmd *cobra.Command) {
		if cmd.Parent() != nil && cmd.Parent().Name() == "context" { // these take no common flags
			return
		}
		sample, known := samples[words]
		if !known {
			t.Errorf("%s has no sample command line", words)
		}
		line := strings.Fields(words + " " + sample)
		r := n.run("", append(line, "--vhost", "nowhere")...)
		isObeyed := r.code != 0 && strings.Contains(r.errOut, "nowhere")
		isNamed := strings.Contains(r.errOut, "--vhost has no effect") || strings.Contains(r.errOut, "cannot obey --vhost")
		if words == "standby status" { // it obeys the flag together with --queue
			isObeyed, isNamed = isNamed, false
		}
		if isObeyed == isNamed || isObeyed == cmd.Flags().Lookup("vhost").Hidden {
			t.Errorf("%s --vhost nowhere: exit code %d\n%s%s", words, r.code, r.out, r.errOut)
		}
		if cmd.Flags().Lookup("json") == nil || words == "publish" || words == "standby run" { // there it describes the input, or the log
			return
		}
		r = n.run("", append(line, "--json")...)
		if r.code == 0 && !json.Valid([]byte(r.out)) {
			t.Errorf("%s --json prints no JSON:\n%s", words, r.out)
		}
	})
}

// Each flag of this package stores its value in a variable or a field. Some code other than the flag's definition must use
// that field, here or in the package that does the command's work.
func TestEveryFlag_IsRead(t *testing.T) {
	files := token.NewFileSet()
	var sources []*ast.File
	for _, folder := range []string{".", "backup", "restore", "migrate", "importer", "../api/nodeclient", "standby"} {
		paths, _ := filepath.Glob(folder + "/*.go")
		for _, path := range paths {
			file, err := parser.ParseFile(files, path, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(path, "_test.go") {
				sources = append(sources, file)
			}
		}
	}
	definitions, uses := map[string][]ast.Node{}, map[string]int{}
	for _, file := range sources {
		for n := range ast.Preorder(file) {
			if field, isField := n.(*ast.SelectorExpr); isField {
				uses[field.Sel.Name]++
			}
			if field := flagField(n); field != "" {
				definitions[field] = append(definitions[field], n)
			}
		}
	}
	if len(definitions) < 50 {
		t.Fatalf("only %d fields of flags were found", len(definitions))
	}
	for field, flags := range definitions {
		if uses[field] == len(flags) {
			t.Errorf("%s: nothing reads the flag's field %s", files.Position(flags[0].Pos()), field)
		}
	}
}

// flagField returns the name of the field in a call such as flags.BoolVar(&o.force, …), or "" for any other node.
func flagField(n ast.Node) string {
	call, isCall := n.(*ast.CallExpr)
	if !isCall || len(call.Args) == 0 || !strings.HasSuffix(strings.TrimSuffix(types.ExprString(call.Fun), "P"), "Var") {
		return ""
	}
	if address, isAddress := call.Args[0].(*ast.UnaryExpr); isAddress {
		if field, isField := address.X.(*ast.SelectorExpr); isField {
			return field.Sel.Name
		}
	}
	return ""
}

func TestFlags_WinOverVariables(t *testing.T) {
	far, near := startNode(t, "node-name", "far@localhost", "cluster-name", "production"), startNode(t, "node-name", "near@localhost", "cluster-name", "staging")
	for _, n := range []*testNode{far, near} {
		n.ok("queue", "declare", "q")
		n.ok("publish", "q", "m")
	}
	farURL := far.as("administrator").flags[1]
	t.Setenv("AMQPD_URL", farURL)
	contains(t, near.fails("no terminal", "queue", "purge", "q").errOut, "(cluster staging, virtual host /)")
	contains(t, near.ok("queue", "purge", "q", "--yes").out, `Purged the queue "q". (cluster staging, virtual host /)`)
	near.fails("give only one of --url and --data-dir", "queue", "purge", "q", "--yes", "--url", farURL)
	near.fails("is not an address of near@localhost", "consume", "q", "--count", "1", "--url", "amqp://"+far.Addr("amqp"))
	t.Chdir(t.TempDir())
	if err := os.Symlink(near.dir, "amqpd-data"); err != nil { // one of the places where a command looks for a node
		t.Fatal(err)
	}
	byName := *near
	byName.flags = []string{"--node", "near"}
	contains(t, byName.ok("queue", "delete", "q").out, "cluster staging")
	t.Setenv("AMQPD_URL", "")
	contains(t, far.ok("queue", "peek", "q", "--json").out, `"m"`)
}
