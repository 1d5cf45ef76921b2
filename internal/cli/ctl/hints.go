package ctl

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/spelling"
	"amqpd/internal/policy"
)

// RabbitMQ's tools answer in Erlang terms, and scripts depend on those texts. A person who types "amqpd ctl" gets the same texts,
// and then a plain sentence on standard error. Under the names of RabbitMQ's tools nothing is added.

// personalTool is the name under which people run the commands of RabbitMQ's tools.
const personalTool = "amqpd ctl"

// hint prints a sentence for a person on standard error, unless the sentence is empty.
func (c *call) hint(sentence string) {
	if c.tool == personalTool && sentence != "" {
		fmt.Fprintln(c.Err, printable(nodeclient.HidePasswords(sentence)))
	}
}

// remark is hint for a command that succeeds. Like a banner, a remark is omitted from quiet or machine-readable output.
func (c *call) remark(format string, args ...any) {
	if !c.quiet && !c.silent && !c.structured() && c.formatter != "csv" {
		c.hint(fmt.Sprintf(format, args...))
	}
}

// translation turns one kind of error text into a sentence. explain gets the groups of the pattern's match.
type translation struct {
	pattern *regexp.Regexp
	explain func(c *call, groups []string) string
}

// saying returns a translation whose sentence takes the pattern's groups as its arguments.
func saying(pattern, format string) translation {
	return translation{regexp.MustCompile(pattern), func(_ *call, groups []string) string {
		var args []any
		for _, group := range groups {
			args = append(args, group)
		}
		return fmt.Sprintf(format, args...)
	}}
}

// translations are tried in order on each line of a failure. The last two cover the terms that have no sentence of their own.
func translations() []translation {
	return []translation{
		{regexp.MustCompile(`^(?:not_found|Queue not found)$`), explainMissingQueue},
		{regexp.MustCompile(`^(.*) are not recognised policy settings$`), explainPolicyKeys},
		{regexp.MustCompile(`^Unrecognised terms (.*) in (\S+)$`), explainLimits},
		saying(`^<<(".*")>> is not a valid (.*)$`, "The text %s is not a valid %s. In JSON, a number has no quotes."),
		saying(`^not_mirrored$`, "The queue has no replicas. To give it some, use amqpd queue mirror."),
		saying(`^quorum_queue_not_supported$`, "This command is for mirrored classic queues. The replicas of a quorum queue catch up by themselves."),
		saying(`^stream_not_found$`, "There is no such stream in this virtual host. amqpd queue list shows the streams too."),
		saying(`^process_not_running$`, "The process that the command waits for has ended. The node's log says why."),
		saying(`^node_not_running$`, "That node is not running. amqpd node list shows the state of each node."),
		saying(`^last_node$`, "That node has the queue's only replica, which cannot be removed."),
		saying(`failed_to_parse_json|JSON decoding error|:unexpected_token`, "That is not valid JSON. In a shell, put single quotes around JSON, and double quotes around its keys."),
		saying(`^\{:no_such_user, (".*")\}$`, "There is no user %s. amqpd ctl list_users shows the users."),
		saying(`^\{:no_such_vhost, :?(.*)\}$`, "There is no virtual host %s. amqpd ctl list_vhosts shows the virtual hosts."),
		saying(`^\{:invalid_regexp, '(.*)', \{'(.*)', \d+\}\}$`, "%q is not a regular expression: %s. To match every name, use '.*'."),
		saying(`^pattern should be regular expression but is invalid: \{"(.*)",\d+\}$`, "The pattern is not a regular expression: %s. To match every name, use '.*'."),
		saying(`^\{:not_a_cluster_node,`, "No node of the cluster has that name. amqpd node list shows the nodes."),
		saying(`^\{:invalid_pid_syntax,`, "The first argument must be the pid of a connection. amqpd ctl list_connections pid name shows the pids."),
		saying(`^\{:plugins_not_found, \[:(.*)\]\}$`, "amqpd has no plugin named %s."),
		{regexp.MustCompile(`^(\{:.*\}|:?[a-z]+(?:_[a-z]+)+)$`), explainTerm},
		{regexp.MustCompile(`^(.*<<".*">>.*)$`), explainTerm},
	}
}

// plainWords returns the sentence that explains the text of a failure, or "" if the text needs none.
func (c *call) plainWords(failure string) string {
	for _, t := range translations() {
		for line := range strings.Lines(failure) {
			if match := t.pattern.FindStringSubmatch(strings.TrimSpace(line)); match != nil {
				return t.explain(c, match[1:])
			}
		}
	}
	return ""
}

// atomInTerm matches an atom, which Elixir writes with a colon.
var atomInTerm = regexp.MustCompile(`(^|[{\[ ]):?[a-z]+(_[a-z]+)*\b`)

// explainTerm writes any term without Erlang's punctuation: {:not_boolean, 'yes'} becomes not boolean, 'yes'.
func explainTerm(_ *call, groups []string) string {
	text := atomInTerm.ReplaceAllStringFunc(groups[0], strings.NewReplacer(":", "", "_", " ").Replace)
	return "In plain words: " + strings.NewReplacer("{", "", "}", "", "<<", "", ">>", "", "~c", "").Replace(text) + "."
}

// suggestionTimeout limits the request for the names that a person may have meant.
const suggestionTimeout = 2 * time.Second

// explainMissingQueue names the queue in the command's first argument, and a queue that may have been meant.
func explainMissingQueue(c *call, _ []string) string {
	if len(c.args) == 0 || c.node == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), suggestionTimeout) // the command's own context has ended
	defer cancel()
	var list []struct{ Name string }
	_ = c.node.do(ctx, http.MethodGet, path("queues", c.vhost)+"?columns=name", nil, &list) // without the list there is no suggestion
	var names []string
	for _, q := range list {
		names = append(names, q.Name)
	}
	if slices.Contains(names, c.args[0]) {
		return fmt.Sprintf("The queue %q exists, but its node is down. amqpd queue show says more.", c.args[0])
	}
	return fmt.Sprintf("There is no queue %q in the virtual host %s%s", c.args[0], c.vhost, suggesting(c.args[0], names, "amqpd queue list shows the queues."))
}

// explainPolicyKeys names the first key that a policy cannot have.
func explainPolicyKeys(_ *call, groups []string) string {
	var keys []string
	for i := range policy.Table {
		if key := policy.Table[i].Key; key != "" {
			keys = append(keys, key)
		}
	}
	key := firstKey(groups[0])
	if slices.Contains(keys, key) {
		return fmt.Sprintf("This kind of policy cannot have the key %s. amqpd help arguments lists the keys.", key)
	}
	return "There is no policy key " + key + suggesting(key, keys, "amqpd help arguments lists the keys.")
}

// explainLimits names the first limit that does not exist.
func explainLimits(_ *call, groups []string) string {
	scope := policy.VhostLimits
	if groups[1] == "user-limits" {
		scope = policy.UserLimits
	}
	var names []string
	for _, limit := range policy.Limits {
		if limit.Scope == scope {
			names = append(names, limit.Name)
		}
	}
	key := firstKey(groups[0])
	return "There is no such limit as " + key + suggesting(key, names, "The limits are "+strings.Join(names, ", ")+".")
}

// firstKey returns the first key in a list such as [{<<"key">>,1}].
func firstKey(pairs string) string {
	_, rest, _ := strings.Cut(pairs, `<<"`)
	key, _, _ := strings.Cut(rest, `">>`)
	return key
}

// suggesting ends a sentence about an unknown word with a similar candidate, or else goes on with another sentence.
func suggesting(word string, candidates []string, otherwise string) string {
	if near, found := spelling.Similar(word, candidates); found {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ". " + otherwise
}
