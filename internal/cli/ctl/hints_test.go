package ctl

import (
	"strings"
	"testing"
)

// runTool runs a command line that needs no node.
func runTool(t *testing.T, tool string, args ...string) (stdout, stderr string) {
	t.Helper()
	t.Setenv("AMQPD_DATA_DIR", t.TempDir())
	var out, errs strings.Builder
	Run(tool, args, IO{In: strings.NewReader(""), Out: &out, Err: &errs})
	return out.String(), errs.String()
}

func TestPlainWords(t *testing.T) {
	for failure, want := range map[string]string{
		`[{<<"ha-mod">>,<<"all">>}] are not recognised policy settings`:             `There is no policy key ha-mod; did you mean "ha-mode"?`,
		`[{<<"dead-letter-exchange">>,<<"x">>}] are not recognised policy settings`: "This kind of policy cannot have the key dead-letter-exchange.",
		`Unrecognised terms [{<<"max-queue">>,64}] in limits`:                       `There is no such limit as max-queue; did you mean "max-queues"?`,
		`Unrecognised terms [{<<"size">>,64}] in user-limits`:                       "There is no such limit as size. The limits are max-connections, max-channels,",
		`<<"long">> is not a valid message TTL`:                                     `The text "long" is not a valid message TTL.`,
		`{:no_such_user, "nobody"}`:                                                 `There is no user "nobody".`,
		`{:invalid_regexp, '(', {'missing )', 1}}`:                                  `"(" is not a regular expression: missing ).`,
		`{:not_boolean, 'yes'}`:                                                     "In plain words: not boolean, 'yes'.",
		"some_new_reason":                                                           "In plain words: some new reason.",
		"Virtual host 'my_shop' does not exist":                                     "",
	} {
		got := new(call).plainWords("Error:\nValidation failed\n\n" + failure + "\n")
		if !strings.HasPrefix(got, want) || (want == "" && got != "") {
			t.Errorf("%s is explained as %q, want %q", failure, got, want)
		}
	}
}

func TestUnknownCommand_SuggestsNothingDestructive(t *testing.T) {
	for typed, want := range map[string]string{
		"declare_queue": "", "create_queue": "", "merge_queue": "", "clone_connection": "", "create_vhost": "", "restart": "", "show": "",
		"delte_queue": "delete_queue", "delete_queues": "delete_queue", "purge-queue": "purge_queue", "lst_queues": "list_queues",
	} {
		for _, tool := range []string{"rabbitmqctl", personalTool} {
			_, said := runTool(t, tool, typed)
			_, suggested, _ := strings.Cut(said, "Did you mean '")
			suggested, _, _ = strings.Cut(suggested, "'")
			if suggested != want && (want != "" || !maySuggest(suggested, "")) {
				t.Errorf("%s %s suggests %q", tool, typed, suggested)
			}
		}
	}
}

func TestUnknownCommand_PointsToTheOwnCommand(t *testing.T) {
	for typed, want := range map[string]string{
		"declare_queue orders": "queue declare", "queue_declare": "queue declare", "add_exchange": "exchange declare", "publish orders hi": "publish",
		"get_messages orders": "consume", "queue list": "queue", "list_nodes": "node list", "-q delete_exchange x": "exchange delete",
	} {
		if _, said := runTool(t, personalTool, strings.Fields(typed)...); !strings.HasSuffix(said, "amqpd "+want+" --help\n") {
			t.Errorf("%s ends with %q", typed, said[max(0, len(said)-80):])
		}
		if _, said := runTool(t, "rabbitmqctl", strings.Fields(typed)...); strings.Contains(said, "--help\n") {
			t.Errorf("rabbitmqctl %s has a hint", typed)
		}
	}
}

func TestList_MayMeanAnotherCommand(t *testing.T) {
	if _, said := runTool(t, personalTool, "list", "queues"); !strings.Contains(said, "did you mean list_queues?") {
		t.Errorf("list queues says %q", said)
	}
}

func TestHelp_NamesTheColumns(t *testing.T) {
	for _, name := range names(personalTool) {
		m := find(personalTool, name)
		if strings.Contains(m.use, "<column>") && m.lists == nil && !strings.Contains(m.doc, "the columns are") {
			t.Errorf("the help of %s has no columns", name)
		}
	}
	if help, _ := runTool(t, "rabbitmqctl", "help", "list_queues"); !strings.Contains(help, "messages_unacknowledged") {
		t.Errorf("the help of list_queues is %q", help)
	}
}

func TestPipe_GetsNoEscapeSequences(t *testing.T) {
	for _, line := range []string{"help", "help list_queues", "list_queues --help", "nonsense", "purge_queue"} {
		if out, errs := runTool(t, personalTool, strings.Fields(line)...); strings.Contains(out+errs, "\x1b") {
			t.Errorf("%s writes %q", line, out+errs)
		}
	}
	var out strings.Builder
	c := &call{IO: IO{Out: &out}, tool: personalTool}
	c.sections([]section{{"Title", nil}})
	printPretty(c, rows{columns: []string{"name"}, list: [][]any{{"quux"}}})
	if want := "Title\n\n(none)\n+------+\n| name |\n+------+\n| quux |\n+------+\n"; out.String() != want {
		t.Errorf("a pipe gets %q", out.String())
	}
}

func TestCounterparts_AreCommands(t *testing.T) {
	for name := range counterparts {
		if !IsCommand(name) {
			t.Errorf("there is no command %s", name)
		}
	}
}
