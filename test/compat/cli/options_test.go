package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"amqpd/internal/cli/ctl"
	"amqpd/internal/rabbitmq"
	"amqpd/test/internal/must"
)

// commands runs command lines against the node in a data directory.
type commands struct {
	t   *testing.T
	dir string
}

func (c commands) run(line string) (said string, code int) {
	var out strings.Builder
	args := append([]string{"--data-dir", c.dir}, strings.Fields(line)...)
	code = ctl.Run("amqpd ctl", args, ctl.IO{In: strings.NewReader(""), Out: &out, Err: &out})
	return out.String(), code
}

func (c commands) expect(line string, code int, pattern string) {
	c.t.Helper()
	said, got := c.run(line)
	if got != code || !regexp.MustCompile(pattern).MatchString(said) {
		c.t.Errorf("%s: code %d and %q, want %d and %q", line, got, said, code, pattern)
	}
}

func TestRecordedColumns(t *testing.T) {
	c := commands{t, t.TempDir()}
	binary.StartAt(t, c.dir, "--sync", "os")
	for _, release := range []string{"3.10.8", "4.2.5"} {
		recorded, err := os.ReadFile("../../../internal/cli/ctl/testdata/rabbitmq-" + release + ".tsv")
		must.OK(t, err)
		for line := range strings.Lines(string(recorded)) {
			fields := strings.Split(line, "\t")
			command, want := fields[0], 0
			if !ctl.IsCommand(command) {
				continue
			}
			if command == "list_stream_group_consumers" {
				command += " --stream s --reference r"
				_, want = c.run(command) // the group does not exist, which is found after the columns are checked
			}
			for column := range strings.FieldsSeq(fields[3]) {
				said, code := c.run(command + " " + column)
				if code != want && !strings.Contains(said, "the column "+column+" is not supported: ") {
					t.Errorf("%s %s: %s", command, column, said)
				}
			}
		}
	}
}

func TestOptions(t *testing.T) {
	c := commands{t, t.TempDir()}
	binary.StartAt(t, c.dir, "--sync", "os", "--rabbitmq-generation", "4")
	hash, _ := c.run("-q hash_password secret")
	c.expect("add_user --pre-hashed-password ann "+hash, 0, "")
	c.expect("authenticate_user ann secret", 0, "Success")
	c.expect("add_user bob abcd --pre-hashed-password", 65, "not a salted hash")
	c.expect("delete_user ann --dry-run", 64, "--dry-run is not supported: ")
	c.expect("list_users", 0, "ann")
	c.expect("enable_feature_flag --opt-in khepri_db", 0, "")
	c.expect("add_super_stream s --routing-keys eu,us", 0, "")
	c.expect(`set_policy p eu {"max-age":"1D"}`, 0, "")
	c.expect(`set_operator_policy o eu {"max-length-bytes":77}`, 0, "")
	c.expect("list_queues name operator_policy effective_policy_definition", 0, `s-eu\to\t.*1D.*77`)
	c.expect("grow n all --membership non_voter", 64, "once it is in sync")
	c.expect("update_vhost_metadata --protected-from-deletion /", 0, "")
	c.expect("list_vhosts protected_from_deletion", 0, "true")
	c.expect("update_vhost_metadata / --no-protected-from-deletion", 0, "")
	c.expect("list_vhosts protected_from_deletion", 0, "false")
	c.expect("check_port_connectivity -a 127.0.0.1", 0, "Success")
	c.expect("-q erlang_version --details", 0, "amqpd")
	c.expect("eval application:set_env(rabbit,consumer_timeout,36000000).", 0, "^ok")
	c.expect("eval application:get_env(rabbit,consumer_timeout).", 0, "{ok,36000000}")
	c.expect("eval application:set_env(rabbit,consumer_timeout,undefined).", 0, "^ok")
	c.expect("environment", 0, `consumer_timeout,"0s"`)
	c.expect("-n another force_boot", 69, "the node here is") // the request must not reach this node's directory
	c.expect("purge_queue s-eur", 69, `not_found\nThere is no queue "s-eur" in the virtual host /; did you mean "s-eu"`)
}

func TestOptions_WithoutNode(t *testing.T) {
	t.Setenv("HOME", t.TempDir()) // without a cookie, commands use only the local socket
	t.Setenv("RABBITMQ_ERLANG_COOKIE", "")
	c := commands{t, t.TempDir()}
	c.expect("stop", 69, "unable to perform")
	c.expect("stop --idempotent", 0, "no longer running")
	c.expect("erlang_version --offline", 0, `Erlang/OTP \d`)
	c.expect("forget_cluster_node --offline n", 69, "force_boot")

	file := "--enabled-plugins-file " + filepath.Join(c.dir, "enabled_plugins") + " -q "
	c.expect(file+"enable --online rabbitmq_shovel", 69, "unable to perform")
	c.expect(file+"is_enabled rabbitmq_shovel", 0, "") // there is no list yet
	c.expect(file+"disable rabbitmq_shovel", 0, "configuration changed")
	c.expect(file+"is_enabled rabbitmq_shovel", 69, "not enabled")
	c.expect(file+"is_enabled rabbitmq_management", 0, "")
	c.expect(file+"set rabbitmq_shovel_management", 0, "")
	c.expect(file+"list -e", 0, `\[e\*\] rabbitmq_shovel `)
	c.expect(file+"disable rabbitmq_shovel", 0, "shovels run until")
	c.expect(file+"list -e", 0, "^$")
	c.expect(file+"list", 0, `\[ \*\] rabbitmq_shovel `)
	for _, plugin := range rabbitmq.BuiltIn {
		c.expect(file+"enable --all", 0, "")
		c.expect(file+"is_enabled "+plugin, 0, "")
		c.expect(file+"disable "+plugin, 0, "configuration changed")
		c.expect(file+"is_enabled "+plugin, 69, "not enabled")
		c.expect(file+"list -e "+plugin+"$", 0, "^$")
	}
}

func TestUnits(t *testing.T) {
	c := commands{t, t.TempDir()}
	binary.StartAt(t, c.dir, "--sync", "os")
	c.expect(`set_policy p ^q {"message-ttl":"90s","max-length-bytes":"2KiB","dead-letter-routing-key":"1h"}`, 0, "")
	c.expect("list_policies", 0, `"dead-letter-routing-key":"1h","max-length-bytes":2048,"message-ttl":90000`)
	c.expect(`set_vhost_limits {"max-stored-bytes":"1GB"}`, 0, "")
	c.expect("list_vhost_limits", 0, `"max-stored-bytes":1000000000`)
}
