package cli_test

import (
	"strings"
	"testing"
)

// A single node has no replica to lose, but the queue must stay mirrored for the nodes that join later.
func TestPolicySet_KeepsMirroringOnOneNode(t *testing.T) {
	n := startNode(t).as("policymaker")
	n.ok("queue", "declare", "orders")
	n.ok("policy", "set", "cap", "^orders", "max-length=7")
	contains(t, n.ok("queue", "mirror", "orders").errOut, "too few running nodes")
	contains(t, n.ok("queue", "show", "orders").out, "max-length 7 policy mirror-orders")
	n.ok(strings.Fields("policy set day ^orders message-ttl=86400000 --priority 5 --keep-mirroring")...)
	contains(t, n.ok("policy", "list").out, "day ^orders all 5 1 0 ha-mode=exactly ha-params=3 message-ttl=86400000")
	n.ok("policy", "set", "day", "^orders", `{"message-ttl":1000}`)
	contains(t, n.ok("policy", "list").out, "day ^orders all 5 1 0 message-ttl=1000")
}

func TestPolicySet_ExplainsRefusals(t *testing.T) {
	n := startNode(t)
	n.fails(`there is no policy key ha-mod; did you mean "ha-mode"?`, "policy", "set", "p", ".", "ha-mod=all")
	n.fails(`the policy is invalid: "al" is not a valid ha-mode value`, "policy", "set", "p", ".", "ha-mode=al")
	n.fails("an operator policy cannot have the key ha-mode", "policy", "set", "p", ".", "ha-mode=all", "--operator")
	n.fails("KEY=VALUE is missing", "policy", "set", "p", ".")
	n.fails(`there is no policy "p"`, "policy", "delete", "p")
	n.as("management").fails(`the user "management" needs the tag policymaker`, "policy", "set", "p", ".", "max-length=1")
	n.as("policymaker").fails("needs the tag administrator", "policy", "set", "p", ".", "max-length=1", "--operator")
}
