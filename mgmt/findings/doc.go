// Package findings says what is wrong with a cluster. Its rules are pure functions of a [Snapshot], and [Check] runs
// them all. The one list that results serves the console, the API, the command line, the metrics and the webhook.
//
// A finding states what was observed. It advises only what that evidence supports, and otherwise nothing. Facts that may
// be related stand beside it, and the reader draws the conclusion. Nothing that a node has caused, such as the
// redeliveries after a failover, counts against a client.
//
// Where one client is at fault, the finding names it, though only to viewers who may see that client (culprit.go). Advice
// gives the fix first, and how to silence the finding last. Only one policy applies to a queue, so advice to set a policy
// key also says which policy must get it (queue_policy.go).
//
// A warning means a change for the worse, or a state that leads to a limit or an alarm. What has always been so is
// only Info. Queue.expectsConsumers and expectsRoute decide that for all rules.
//
// Two rules are general, so a new error or limit needs no rule: any refusal that repeats is a finding (refusals.go), and
// so is any limit that is nearly used up (limits.go). The other files have the rules for their subject.
//
// To add a rule, add its kind to kinds.go, to manual.go and to docs/reference/findings.md.
package findings
