package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"amqpd/broker"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/rabbitmq"
)

// vhostRows are the settings that say what a new virtual host gets. Each is a list of rules in JSON.
var vhostRows = []setting{
	{
		key: "default-vhost-limits", kind: "text",
		changes: immediately,
		doc:     "limits for new virtual hosts, taken from the first rule whose pattern matches the name, in JSON: `[{\"pattern\":\"^test\",\"max-connections\":10,\"max-queues\":100}]`",
		rabbit: rabbitKeys{
			keys: "default_limits.vhosts.$id.pattern default_limits.vhosts.$id.max_connections default_limits.vhosts.$id.max_queues", text: vhostLimitsOf,
		},
		set: into(func(c *config) *[]broker.VhostLimits { return &c.vhostLimits }, vhostLimits),
	},
	{
		key: "default-vhost-users", kind: "text", secret: true,
		changes: immediately,
		doc: "users who get permissions in each new virtual host that matches their pattern, and are created if they do not exist, in JSON: " +
			"`[{\"pattern\": \"^test\", \"name\": \"ci\", \"password\": \"s3cret\", \"tags\": [\"management\"], \"configure\": \"^ci\"}]`; " +
			"configure, write and read default to .*",
		rabbit: rabbitKeys{keys: keysBelow("default_users.$name", "vhost_pattern password tags configure write read"), text: vhostUsersOf},
		set:    into(func(c *config) *[]broker.VhostUser { return &c.vhostUsers }, vhostUsers),
	},
	{
		key: "default-vhost-policies", kind: "text",
		changes: immediately,
		doc: "operator policies for each new virtual host that matches their pattern, in JSON: " +
			"`[{\"pattern\": \"^test\", \"name\": \"short\", \"queue-pattern\": \".*\", \"apply-to\": \"queues\", \"definition\": {\"max-length\": 1000}}]`",
		rabbit: rabbitKeys{
			keys: keysBelow("default_policies.operator.$id", "vhost_pattern queue_pattern apply_to expires message_ttl max_length max_length_bytes "+
				"max_in_memory_bytes max_in_memory_length delivery_limit classic_queues.queue_version"),
			text: vhostPoliciesOf,
		},
		set: into(func(c *config) *[]broker.VhostPolicy { return &c.vhostPolicies }, vhostPolicies),
	},
}

// keysBelow joins group to each of the space-separated names.
func keysBelow(group, names string) string {
	return group + "." + strings.Join(strings.Fields(names), " "+group+".")
}

// jsonRule is one rule of such a setting.
type jsonRule = map[string]any

// rulesOf turns entries into a JSON list with one rule for each value of the part of their keys at
// index id. It calls add with that value, and with the last part of the key, spelt with dashes.
func rulesOf(found []rabbitmq.Entry, id int, add func(r jsonRule, id, key, value string)) (string, bool) {
	var rules []jsonRule
	byID := map[string]jsonRule{}
	for _, e := range found {
		parts := rabbitmq.Parts(e.Key)
		if byID[parts[id]] == nil {
			byID[parts[id]] = jsonRule{}
			rules = append(rules, byID[parts[id]])
		}
		key := strings.TrimPrefix(strings.ReplaceAll(parts[len(parts)-1], "_", "-"), "vhost-")
		add(byID[parts[id]], parts[id], key, e.Value)
	}
	return jsonText(rules), true
}

// jsonText encodes strings, numbers and their containers, which cannot fail.
func jsonText(v any) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v)
	return strings.TrimSpace(b.String())
}

// integerOr returns text as a number. Other text is left for the setting's parser to reject.
func integerOr(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	return text
}

// vhostLimitsOf turns RabbitMQ's default_limits into the JSON of default-vhost-limits.
func vhostLimitsOf(found []rabbitmq.Entry) (string, bool) {
	return rulesOf(found, 2, func(r jsonRule, _, key, value string) {
		if r[key] = value; key != "pattern" {
			r[key] = integerOr(value)
		}
	})
}

// vhostUsersOf turns RabbitMQ's default_users into the JSON of default-vhost-users.
func vhostUsersOf(found []rabbitmq.Entry) (string, bool) {
	return rulesOf(found, 1, func(r jsonRule, name, key, value string) {
		if r["name"], r[key] = name, value; key == "tags" {
			r[key] = list(value)
		}
	})
}

// vhostPoliciesOf turns RabbitMQ's default_policies into the JSON of default-vhost-policies.
func vhostPoliciesOf(found []rabbitmq.Entry) (string, bool) {
	return rulesOf(found, 2, func(r jsonRule, name, key, value string) {
		if r["name"] == nil {
			r["name"], r["definition"] = name, jsonRule{}
		}
		definition := r["definition"].(jsonRule)
		switch key {
		case "pattern", "queue-pattern", "apply-to":
			r[key] = value
		case "expires", "message-ttl":
			definition[key] = millisecondsOr(value)
		case "max-length-bytes", "max-in-memory-bytes":
			definition[key] = value
			if n, ok := parseBytes(confSizes.Replace(value)); ok {
				definition[key] = n
			}
		default:
			definition[key] = integerOr(value)
		}
	})
}

// confSizes converts the units of the sizes in RabbitMQ's schema, which are powers of 1024.
var confSizes = strings.NewReplacer("KB", "KiB", "kb", "KiB", "MB", "MiB", "mb", "MiB", "GB", "GiB", "gb", "GiB")

// confDuration matches one term of a duration in rabbitmq.conf, such as 1d12h, and confUnits holds the
// units. An f is a fortnight.
var (
	confDuration = regexp.MustCompile(`(\d+(?:\.\d+)?)(ms|[smhdwf])`)
	confUnits    = map[string]time.Duration{
		"ms": time.Millisecond, "s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour, "f": 14 * 24 * time.Hour,
	}
)

// millisecondsOr returns a duration of rabbitmq.conf in milliseconds, or else integerOr(text).
func millisecondsOr(text string) any {
	terms := confDuration.FindAllStringSubmatch(text, -1)
	if terms == nil || confDuration.ReplaceAllString(text, "") != "" {
		return integerOr(text)
	}
	var sum float64
	for _, term := range terms {
		n, _ := strconv.ParseFloat(term[1], 64)
		sum += n * float64(confUnits[term[2]].Milliseconds())
	}
	return int64(sum)
}

// decodeRules parses a JSON list, which may be empty, and reports whether it has the form of rules.
func decodeRules(text string, rules any) bool {
	decoder := json.NewDecoder(strings.NewReader(cmp.Or(text, "[]")))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	return decoder.Decode(rules) == nil
}

// rulePattern parses a pattern of a rule. An omitted one matches everything.
func rulePattern(text string) (*policy.Pattern, error) {
	p, err := pattern(cmp.Or(text, ".*"))
	if err != nil {
		return nil, fmt.Errorf("has the pattern %s, which %w", text, err)
	}
	return p, nil
}

// vhostLimits parses default-vhost-limits.
func vhostLimits(text string) (all []broker.VhostLimits, err error) {
	var rules []struct {
		Pattern     string
		Connections *int64 `json:"max-connections"`
		Queues      *int64 `json:"max-queues"`
	}
	if !decodeRules(text, &rules) {
		return nil, errors.New(`is not a list of rules such as [{"pattern":"^test","max-connections":10,"max-queues":100}]`)
	}
	for _, r := range rules {
		var rule broker.VhostLimits
		if rule.Pattern, err = rulePattern(r.Pattern); err != nil {
			return nil, err
		}
		if r.Connections != nil {
			rule.Limits = append(rule.Limits, meta.Limit{Name: meta.MaxConnections, Value: *r.Connections})
		}
		if r.Queues != nil {
			rule.Limits = append(rule.Limits, meta.Limit{Name: meta.MaxQueues, Value: *r.Queues})
		}
		all = append(all, rule)
	}
	return all, nil
}

// vhostUsers parses default-vhost-users.
func vhostUsers(text string) (all []broker.VhostUser, err error) {
	var rules []struct {
		Pattern, Name, Password string
		Tags                    []string
		Configure, Write, Read  *string
	}
	if !decodeRules(text, &rules) {
		return nil, errors.New(`is not a list of rules such as [{"pattern":"^test","name":"ci","password":"s3cret"}]`)
	}
	for _, r := range rules {
		if r.Name == "" || len(r.Name) > policy.MaxName {
			return nil, fmt.Errorf("has a rule whose name is missing or longer than %d bytes", policy.MaxName)
		}
		rule := broker.VhostUser{Name: r.Name, Tags: r.Tags, Permission: auth.Permission{Configure: orAll(r.Configure), Write: orAll(r.Write), Read: orAll(r.Read)}}
		if rule.Password, err = optionalPassword(r.Password); err != nil {
			return nil, fmt.Errorf("has a password for %s that %w", r.Name, err)
		}
		if rule.Pattern, err = rulePattern(r.Pattern); err != nil {
			return nil, err
		}
		for _, text := range []string{rule.Permission.Configure, rule.Permission.Write, rule.Permission.Read} {
			if _, err := rulePattern(text); err != nil {
				return nil, err
			}
		}
		all = append(all, rule)
	}
	return all, nil
}

// orAll returns a permission's pattern. An omitted one allows everything, but an empty one nothing.
func orAll(text *string) string {
	if text == nil {
		return ".*"
	}
	return *text
}

// vhostPolicies parses default-vhost-policies.
func vhostPolicies(text string) (all []broker.VhostPolicy, err error) {
	var rules []struct {
		Pattern, Name string
		Queues        string `json:"queue-pattern"`
		ApplyTo       string `json:"apply-to"`
		Definition    map[string]any
	}
	if !decodeRules(text, &rules) {
		return nil, errors.New(`is not a list of rules such as [{"pattern":"^test","name":"short","definition":{"max-length":1000}}]`)
	}
	for _, r := range rules {
		if r.Name == "" || len(r.Name) > policy.MaxName {
			return nil, fmt.Errorf("has a rule whose name is missing or longer than %d bytes", policy.MaxName)
		}
		var rule broker.VhostPolicy
		if rule.Pattern, err = rulePattern(r.Pattern); err != nil {
			return nil, err
		}
		if len(r.Definition) == 0 { // all its keys in rabbitmq.conf may be without effect
			continue
		}
		raw := map[string]any{"pattern": cmp.Or(r.Queues, ".*"), "apply-to": cmp.Or(r.ApplyTo, "all"), "definition": r.Definition}
		if rule.Policy, err = policy.DecodePolicy("", r.Name, raw, true); err != nil {
			return nil, fmt.Errorf("has the invalid policy %s: %w", r.Name, err)
		}
		all = append(all, rule)
	}
	return all, nil
}
