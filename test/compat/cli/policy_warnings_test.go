package cli

import (
	"regexp"
	"strings"
	"testing"

	"amqpd/internal/cli/ctl"
)

// A policy command that costs replicas or messages says so on standard error, and still succeeds with its usual output.
func TestPolicyWarnings(t *testing.T) {
	n := binary.StartCluster(t, 2, "--sync", "os").Nodes[0]
	n.Ask("PUT", "/api/queues/%2F/orders", `{"durable":true}`)
	n.Ask("POST", "/api/exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"orders","payload":"m","payload_encoding":"string"}`)
	const addMirroring = `Hint: .*add the mirroring to that policy.*\{"ha-mode":"all","message-ttl":60000\}\n`
	const copyKeys = `Hint: .*would hide “ttl”.*--priority 1 .*\{"ha-mode":"all","message-ttl":60000\}\n`
	for _, c := range []struct{ line, warning, policy string }{
		{`set_policy mirror ^orders {"ha-mode":"all"}`, "", "mirror"},
		{`set_policy ttl ^orders {"message-ttl":60000}`, `Warning: orders will lose 1 of its 2 replicas.*\nHint: .*\{"ha-mode":"all","message-ttl":60000\}\n`, "ttl"},
		{`set_policy ha ^orders {"ha-mode":"all"}`, `Warning: “ha” will not apply to orders.*\n` + addMirroring + copyKeys + `Hint: .*--priority 1 .*\n`, "ttl"},
		{`set_policy ha ^orders {"max-length":9} --priority=-1`, "", "ttl"},
		{`set_policy ha ^orders {"ha-mode":"all"} --priority=-1`, `Warning: “ha” will not apply to orders.*higher priority 0\.\n` + addMirroring + copyKeys + `Hint: .*--priority 1 .*\n`, "ttl"},
		{`set_policy ha ^orders {"message-ttl":60000}`, "", "ttl"}, // the winner has the same settings
		{`clear_policy ha`, "", "ttl"},
		{`clear_policy ttl`, "", "mirror"},
		{`set_operator_policy cap ^orders {"max-length":0}`, `Warning: orders will drop 1 message at once, because max-length will be 0\.\n`, "mirror"},
		{`clear_policy mirror`, `Warning: orders will lose 1 of its 2 replicas.*\n`, ""},
	} {
		var out, warned strings.Builder
		code := ctl.Run("amqpd ctl", append([]string{"--data-dir", n.Data(), "-q"}, strings.Fields(c.line)...), ctl.IO{In: strings.NewReader(""), Out: &out, Err: &warned})
		if code != 0 || out.Len() > 0 || !regexp.MustCompile("^"+c.warning+"$").MatchString(warned.String()) {
			t.Errorf("%s: code %d, with the output %q and the warning %q", c.line, code, &out, &warned)
		}
		shown := `"` + c.policy + `"`
		if c.policy == "" {
			shown = "null"
		}
		n.Shows("/api/queues/%2F/orders", `"policy":`+shown)
	}
}

// An import warns as set_policy does, and its dry run gives the same warning beforehand.
func TestImportWarnings(t *testing.T) {
	n := binary.StartCluster(t, 1, "--sync", "os").Nodes[0]
	n.Ask("PUT", "/api/queues/%2F/invoices", `{"durable":true}`)
	n.Ask("POST", "/api/exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"invoices","payload":"m","payload_encoding":"string"}`)
	const file = `{"policies":[{"vhost":"/","name":"cap","pattern":"^inv","definition":{"max-length":0}}]}`
	const warning = "Warning: invoices will drop 1 message at once, because max-length will be 0.\n"
	for _, c := range []struct {
		file, flags   string
		code          int
		out, said     string
		messagesAfter string
	}{
		{file, "--dry-run", 0, "add     1 policy", warning, "1"},
		{file, "--dry-run --vhost /", 0, "nothing has changed", warning, "1"},
		{`{"queues":5}`, "--dry-run", 65, "", "Error:", "1"},
		{file, "", 0, "Successfully", warning, "0"},
	} {
		var out, said strings.Builder
		args := append([]string{"--data-dir", n.Data(), "import_definitions", "-"}, strings.Fields(c.flags)...)
		code := ctl.Run("amqpd ctl", args, ctl.IO{In: strings.NewReader(c.file), Out: &out, Err: &said})
		if code != c.code || !strings.Contains(out.String(), c.out) || !strings.Contains(said.String(), c.said) {
			t.Errorf("%s: code %d, with the output %q and the warning %q", c.flags, code, &out, &said)
		}
		n.Shows("/api/queues/%2F/invoices", `"messages":`+c.messagesAfter)
	}
}
