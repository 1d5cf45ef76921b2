package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/exactjson"
	"amqpd/internal/plumbing/units"
	"amqpd/internal/policy"
)

// policySet is amqpd policy set, with its flags.
type policySet struct {
	consent
	priority      int64
	applyTo       string
	keepMirroring bool
}

var policyTargets = []string{"all", "queues", "classic_queues", "quorum_queues", "streams", "exchanges"}

func policySetCommand() *cobra.Command {
	var s policySet
	cmd := &cobra.Command{
		Use:   "set POLICY PATTERN KEY=VALUE...",
		Short: "Create or replace a policy",
		Long: "Create or replace a policy for the queues and exchanges whose names match the regular expression\n" +
			"PATTERN. Only the policy with the highest priority applies to a queue, so a new policy can end the\n" +
			"mirroring that another one gave. If queues would lose replicas or messages, the command asks.\n" +
			"\"amqpd help reference/arguments\" lists the keys. Times are in milliseconds.",
		Example: `  amqpd policy set day '^orders' message-ttl=1d --priority 5 --keep-mirroring
  amqpd policy set jobs '^jobs\.' max-length=10000 dead-letter-exchange=dead
  amqpd policy set ha '.*' ha-mode=exactly ha-params=3 --dry-run
  amqpd policy set cap '.*' max-length-bytes=1GB --operator`,
	}
	cmd.Flags().Int64Var(&s.priority, "priority", 0, "the `number` that decides among matching policies; by default 0, or as before")
	cmd.Flags().StringVar(&s.applyTo, "apply-to", "", "the `kind` of objects: "+strings.Join(policyTargets, ", ")+"; by default all, or as before")
	cmd.Flags().BoolVar(&s.keepMirroring, "keep-mirroring", false, "add the mirroring keys of the policy that the queues have now")
	offer(cmd, "apply-to", policyTargets...)
	return newCommand(s.addFlags(withOperatorFlag(cmd)), connected(s.run))
}

func (s *policySet) run(c *call, args []string) error {
	k := c.policyKind()
	old, err := c.findPolicy(k, args[0])
	if err != nil {
		return err
	}
	draft, err := s.draft(c, args, old)
	if err != nil {
		return err
	}
	preview, err := c.previewPolicy(k, draft, 1)
	if err != nil {
		return c.explainKeys(err, draft)
	}
	var effects []string
	if s.keepMirroring {
		before := formatPairs(draft.Definition)
		if preview, err = c.addMirroring(k, draft, preview); err != nil {
			return err
		}
		if after := formatPairs(draft.Definition); after != before {
			effects = append(effects, "To keep the mirroring, the definition becomes: "+after)
		}
	}
	if old != nil {
		effects = append(effects, fmt.Sprintf("This replaces the %s %q, which has the pattern %s and: %s", k.noun, old.Name, old.Pattern, formatPairs(old.Definition)))
	}
	p := preview.plan(c, fmt.Sprintf("Set the %s?", k.noun))
	p.effects = append(effects, p.effects...)
	p.hints = preview.hints(s.keepMirroring)
	if proceed, err := c.confirm(s.consent, p); !proceed {
		return err
	}
	if err := c.do(http.MethodPut, path(k.collection, c.vhost, draft.Name), draft, nil); err != nil {
		return c.explainKeys(err, draft)
	}
	if preview.response == nil {
		return c.report(draft, "Set the %s %q.", k.noun, draft.Name)
	}
	return c.report(draft, "Set the %s %q. It governs %s.", k.noun, draft.Name, countObjects(preview.Queues.Governed, preview.Exchanges.Governed))
}

// draft returns the policy that the command line describes. A policy that is replaced keeps its priority and its kind
// of objects, unless flags change them.
func (s *policySet) draft(c *call, args []string, old *policyDraft) (*policyDraft, error) {
	if err := checkChoice("apply-to", s.applyTo, policyTargets...); err != nil {
		return nil, err
	}
	draft := &policyDraft{Vhost: c.vhost, Name: args[0], Pattern: args[1], ApplyTo: "all"}
	if c.policyKind() == operatorPolicies {
		draft.ApplyTo = "queues"
	}
	if old != nil {
		draft.ApplyTo, draft.Priority = old.ApplyTo, old.Priority
	}
	if s.applyTo != "" {
		draft.ApplyTo = s.applyTo
	}
	if c.cmd.Flags().Changed("priority") {
		draft.Priority = s.priority
	}
	if len(args) == 3 && strings.HasPrefix(args[2], "{") { // as rabbitmqctl takes it
		if err := exactjson.Decode([]byte(args[2]), &draft.Definition); err != nil || !json.Valid([]byte(args[2])) {
			return nil, usageError("the definition is not valid JSON; it can also be given as KEY=VALUE pairs")
		}
		if err := units.Convert(draft.Definition); err != nil {
			return nil, usageError("%v", err)
		}
		return draft, nil
	}
	var known []settingKey
	err := c.get(path("policy-keys"), &known)
	if err == nil {
		draft.Definition, err = parsePairs(args[2:], known)
	}
	return draft, err
}

// explainKeys replaces the broker's refusal of unknown keys with a sentence that suggests the right key.
func (c *call) explainKeys(err error, draft *policyDraft) error {
	var known []settingKey
	if !refusedWith(err, "not recognised policy settings") || c.get(path("policy-keys"), &known) != nil {
		return err
	}
	var keys []string
	for _, k := range known {
		if k.Key != "" {
			keys = append(keys, k.Key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(draft.Definition)) {
		switch {
		case !refusedWith(err, `"`+key+`"`):
		case slices.Contains(keys, key) && c.policyKind() == operatorPolicies:
			return usageError("an operator policy cannot have the key %s; set it without --operator", key)
		case !slices.Contains(keys, key):
			return usageError("there is no policy key %s; %s", key, suggest(key, keys, "see amqpd help reference/arguments"))
		}
	}
	return err
}

// addMirroring adds to a draft the mirroring keys that its queues would lose, and returns the new preview.
func (c *call) addMirroring(k kind, draft *policyDraft, preview *changePreview) (*changePreview, error) {
	if preview.response == nil {
		return nil, errors.New("--keep-mirroring needs a preview, which this broker does not offer")
	}
	for _, fix := range preview.Fixes {
		if fix.Kind == "keep_mirroring" {
			draft.Definition = fix.Policy.Definition
			return c.previewPolicy(k, draft, 1)
		}
	}
	// The broker proposes that fix only if replicas would be lost now. On a single node a mirrored queue has no other
	// replicas yet, but must still get them when nodes join.
	if k != policies || draft.Definition["ha-mode"] != nil {
		return preview, nil
	}
	settings, err := c.findMirroredSettings(draft, preview)
	if err != nil || settings == nil {
		return preview, err
	}
	for key, value := range settings {
		if policy.IsMirroring(key) && draft.Definition[key] == nil {
			draft.Definition[key] = value
		}
	}
	return c.previewPolicy(k, draft, 1)
}

// findMirroredSettings returns the present settings of a mirrored queue that the draft would govern, or nil.
func (c *call) findMirroredSettings(draft *policyDraft, preview *changePreview) (object, error) {
	var all []policyDraft
	err := c.get(path("policies", c.vhost), &all)
	if !slices.ContainsFunc(all, func(p policyDraft) bool { return p.Definition["ha-mode"] != nil }) { // spare the node a preview for each page
		return nil, err
	}
	for page := 1; ; page++ {
		for _, item := range preview.Items {
			if item.After.Policy == draft.Name && item.Before.Settings["ha-mode"] != nil {
				return item.Before.Settings, nil
			}
		}
		if page >= preview.PageCount {
			return nil, nil
		}
		if preview, err = c.previewPolicy(policies, draft, page+1); err != nil {
			return nil, err
		}
	}
}

// hints says how to apply the fixes that the broker proposes.
func (p *changePreview) hints(keepsMirroring bool) (hints []string) {
	for _, fix := range p.Fixes {
		switch {
		case fix.Kind == "keep_mirroring" && !keepsMirroring:
			hints = append(hints, fix.Text+" The flag --keep-mirroring does that.")
		case fix.Kind == "add_mirroring":
			hints = append(hints, fmt.Sprintf("%s Set the policy %q to: %s", fix.Text, fix.Policy.Name, formatPairs(fix.Policy.Definition)))
		case fix.Kind == "copy_keys" || fix.Kind == "second_policy":
			hints = append(hints, fmt.Sprintf("%s Use: %s --priority %d", fix.Text, formatPairs(fix.Policy.Definition), fix.Policy.Priority))
		case fix.Kind == "raise_priority":
			hints = append(hints, fmt.Sprintf("%s Use --priority %d.", fix.Text, fix.Policy.Priority))
		default:
			hints = append(hints, fix.Text+" Use: "+formatPairs(fix.Policy.Definition))
		}
	}
	return hints
}
