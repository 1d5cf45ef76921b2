package ctl

import "testing"

// A command's own flags may precede its name, as they often do in Dockerfiles.
func TestParse_FindsTheCommand(t *testing.T) {
	for _, test := range []struct {
		tool string
		args []string
		name string
		rest int // number of arguments after the name
	}{
		{"rabbitmq-plugins", []string{"--offline", "enable", "rabbitmq_mqtt"}, "enable", 1},
		{"rabbitmq-plugins", []string{"enable", "--offline", "a", "b"}, "enable", 2},
		{"rabbitmqctl", []string{"-q", "-p", "x", "list_queues", "name"}, "list_queues", 1},
		{"rabbitmqctl", []string{"--formatter", "json", "list_vhosts"}, "list_vhosts", 0},
		{"rabbitmqctl", []string{"--erlang-cookie", "VFGXN", "list_vhosts"}, "list_vhosts", 0},
		{"rabbitmqctl", []string{"--help"}, "help", 0},
	} {
		c := &call{tool: test.tool, given: test.args}
		if err := c.parse(); err != nil || c.command != find(test.tool, test.name) || len(c.args) != test.rest {
			t.Errorf("%q: %v, arguments %q", test.args, err, c.args)
		}
	}
	if err := (&call{tool: "rabbitmqctl", given: []string{"lst_queues", "status"}}).parse(); err == nil {
		t.Error("a mistyped command was taken for its argument")
	}
}
