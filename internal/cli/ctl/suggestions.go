package ctl

import (
	"slices"
	"strings"

	"amqpd/internal/plumbing/spelling"
)

// This file says which command a person may have meant, or may prefer.

// destructiveVerbs begin the names of the commands that delete, stop or give up something.
var destructiveVerbs = []string{
	"cancel", "clear", "close", "delete", "disable", "drain", "finalize", "force", "forget", "join", "purge", "reset", "rollback", "shrink", "shutdown", "stop",
}

// maySuggest reports whether a command may be suggested for what was typed. A destructive command is suggested only if the typed
// verb is a slip for the command's own verb: declare_queue is close to delete_queue, but means the opposite.
func maySuggest(command, typed string) bool {
	verb, typedVerb := verbOf(command), verbOf(typed)
	return !slices.Contains(destructiveVerbs, verb) || (spelling.Edits(verb, typedVerb) <= len(verb)/3 && !slices.Contains(otherVerbs, typedVerb))
}

// otherVerbs are words of their own, although they look like slips for destructive verbs.
var otherVerbs = []string{"clone", "enable", "preset", "resend", "resent", "show", "step", "top", "train"}

// verbOf returns the first word of a command's name.
func verbOf(name string) string {
	verb, _, _ := strings.Cut(strings.ReplaceAll(name, "-", "_"), "_")
	return verb
}

// counterparts maps commands of RabbitMQ's tools to the commands of amqpd that do the same for a person.
var counterparts = map[string]string{
	"status": "status", "cluster_status": "node list", "forget_cluster_node": "node remove", "drain": "node drain", "revive": "node resume",
	"list_queues": "queue list", "quorum_status": "queue show", "list_messages": "queue peek", "peek": "queue peek",
	"purge_queue": "queue purge", "delete_queue": "queue delete", "force_lead": "queue promote",
	"list_exchanges": "exchange list", "list_bindings": "exchange show",
	"list_policies": "policy list", "set_policy": "policy set", "clear_policy": "policy delete",
	"list_operator_policies": "policy list --operator", "set_operator_policy": "policy set --operator", "clear_operator_policy": "policy delete --operator",
}

// guesses has the commands of amqpd for what RabbitMQ's tools cannot do. A name that consists of one of the verbs and one of the
// nouns, in either order, is a guess at that command. "" stands for no word.
var guesses = []struct{ verbs, nouns, command string }{
	{"declare create add new make", "queue stream", "queue declare"},
	{"declare create add new make", "exchange", "exchange declare"},
	{"declare create add new make", "binding", "exchange bind"},
	{"bind", " queue exchange", "exchange bind"},
	{"unbind", " queue exchange", "exchange unbind"},
	{"delete remove", "binding", "exchange unbind"},
	{"delete remove", "exchange", "exchange delete"},
	{"delete remove", "policy", "policy delete"},
	{"remove", "node", "node remove"},
	{"publish send", " message", "publish"},
	{"consume get receive read", " message queue", "consume"},
	{"move shovel", " message queue", "queue move"},
	{"mirror replicate", " queue", "queue mirror"},
	{"show describe inspect", "queue", "queue show"},
	{"list", "node", "node list"},
	{"", "queue", "queue"}, {"", "exchange", "exchange"}, {"", "policy", "policy"}, {"", "node", "node"},
	{"backup", "", "backup"}, {"restore", "", "restore"}, {"migrate", "", "migrate"}, {"trace", "", "trace"},
}

// guessedCommand returns the command of amqpd that the words of an unknown command seem to ask for, or "".
func guessedCommand(words ...string) string {
	parts := strings.FieldsFunc(strings.Join(words, " "), func(r rune) bool { return r == '_' || r == '-' || r == ' ' })
	parts = append(parts, "", "")
	for _, second := range []string{parts[1], ""} { // the second word may be an argument
		for _, g := range guesses {
			fits := func(verb, noun string) bool {
				return slices.Contains(strings.Split(g.verbs, " "), verb) && slices.Contains(strings.Split(g.nouns, " "), strings.TrimSuffix(noun, "s"))
			}
			if fits(parts[0], second) || fits(second, parts[0]) {
				return g.command
			}
		}
	}
	return ""
}

// pointTo returns the sentence that recommends a command of amqpd, or "" if there is no command.
func pointTo(command string) string {
	if command == "" {
		return ""
	}
	return "amqpd has its own command for this; see amqpd " + command + " --help"
}

// hintAtListCommand helps a person who has typed "list queues". That is the command of rabbitmq-plugins, which succeeds.
func (c *call) hintAtListCommand() {
	if c.command.name() == "list" && len(c.args) == 1 && IsCommand("list_"+c.args[0]) {
		c.hint("The command list shows plugins; did you mean list_" + c.args[0] + "?")
	}
}
