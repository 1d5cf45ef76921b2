package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"amqpd/broker"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/rabbitmq"
)

// accessRows are the settings that restrict what users may do, beyond their permissions.
var accessRows = []setting{
	permissionRow("configure", func(p *auth.Permission) *string { return &p.Configure }),
	permissionRow("write", func(p *auth.Permission) *string { return &p.Write }),
	permissionRow("read", func(p *auth.Permission) *string { return &p.Read }),
	{
		key: "password-min-length", kind: "number", def: "0", unit: "characters",
		changes: atOnce,
		doc:     "the shortest password that a user can be given",
		rabbit:  rabbitKeys{keys: "credential_validator.min_length " + validatorKey, text: validatedBy("min_password_length", ".min_length", "5")},
		set:     into(func(c *config) *uint16 { return &c.passwordLength }, number[uint16](0, 65535)),
	},
	{
		key: "password-pattern", kind: "text",
		changes: atOnce,
		doc:     "a regular expression that new passwords have to match; empty is any",
		rabbit:  rabbitKeys{keys: "credential_validator.regexp " + validatorKey, text: validatedBy("password_regexp", ".regexp", "")},
		set:     into(func(c *config) **policy.Pattern { return &c.passwordPattern }, pattern),
	},
	switchRow("http-no-passwords", "management.disable_basic_auth", func(c *config) *bool { return &c.restrictions.NoPasswords },
		"refuse logins by password at the management API and the console; rabbitmqctl and the health checks without a login still work"),
	switchRow("http-no-operator-policy-changes", "management.restrictions.operator_policy_changes.disabled",
		func(c *config) *bool { return &c.restrictions.NoOperatorPolicyChanges }, "operator policies can be changed by rabbitmqctl alone"),
	switchRow("http-no-replica-changes", "management.restrictions.quorum_queue_replica_operations.disabled",
		func(c *config) *bool { return &c.restrictions.NoReplicaChanges }, "replicas of quorum queues can be added and removed by rabbitmq-queues alone"),
	switchRow("http-reference-login", "management.require_auth_for_api_reference",
		func(c *config) *bool { return &c.restrictions.ReferenceNeedsLogin }, "the reference of the management API needs a login"),
	{
		key: "http-session-timeout", kind: "duration", def: "24h",
		changes: atStart,
		doc:     "time after which a user of the console has to log in again; a session also ends after an hour without use",
		rabbit:  rabbitKeys{keys: "management.login_session_timeout", text: each(func(minutes string) string { return minutes + "m" })},
		set:     into(func(c *config) *time.Duration { return &c.restrictions.SessionLife }, duration(time.Second, 100*365*24*time.Hour)),
	},
	switchRow("metrics-login", "prometheus.authentication.enabled", func(c *config) *bool { return &c.metricsLogin },
		"the metrics need the password of a user with the tag monitoring or administrator"),
	capRow("max-connections", "connection_max max_connections ranch_connection_max", func(c *broker.Caps) *int { return &c.Connections }, "client connections of this node"),
	capRow("max-channels", "channel_max_per_node max_channels_per_node", func(c *broker.Caps) *int { return &c.Channels }, "channels of this node"),
	capRow("max-consumers-per-channel", "consumer_max_per_channel max_consumers_per_channel", func(c *broker.Caps) *int { return &c.ConsumersPerChannel }, "consumers of one channel"),
	capRow("max-vhosts", "vhost_max", func(c *broker.Caps) *int { return &c.Vhosts }, "virtual hosts"),
	capRow("max-queues", "cluster_queue_limit max_queues", func(c *broker.Caps) *int { return &c.Queues }, "queues of the cluster that can be declared"),
	capRow("max-exchanges", "cluster_exchange_limit", func(c *broker.Caps) *int { return &c.Exchanges }, "exchanges of the cluster that can be declared, predeclared ones included"),
	{
		key: "default-vhost-limits", kind: "text",
		changes: atOnce,
		doc:     "limits that a new virtual host gets from the first rule whose pattern matches its name, in JSON: `[{\"pattern\":\"^test\",\"max-connections\":10,\"max-queues\":100}]`",
		rabbit: rabbitKeys{
			keys: "default_limits.vhosts.$id.pattern default_limits.vhosts.$id.max_connections default_limits.vhosts.$id.max_queues", text: vhostLimitsOf,
		},
		set: into(func(c *config) *[]broker.VhostLimits { return &c.vhostLimits }, vhostLimits),
	},
	{
		key: "queue-types", kind: "list", def: "classic,quorum",
		changes: atOnce,
		doc:     "the types of queues that can be declared",
		rabbit:  rabbitKeys{keys: "queue_types.classic.enabled queue_types.quorum.enabled", text: queueTypesOf},
		set:     into(func(c *config) *[]string { return &c.queueTypes }, queueTypes),
	},
}

// switchRow is a setting that is off by default and is read at the start.
func switchRow(key, rabbit string, field func(*config) *bool, doc string) setting {
	return setting{key: key, kind: "switch", def: "false", changes: atStart, doc: doc, rabbit: rabbitKeys{keys: rabbit}, set: into(field, yesOrNo)}
}

// permissionRow is the setting of one permission of the default user.
func permissionRow(access string, field func(*auth.Permission) *string) setting {
	return setting{
		key: "default-" + access, kind: "text", def: ".*", changes: atStart,
		doc:    "the permission " + access + " of default-user in default-vhost, a regular expression",
		rabbit: rabbitKeys{keys: "default_permissions." + access},
		set: into(func(c *config) *string { return field(&c.permission) }, func(text string) (string, error) {
			_, err := pattern(text)
			return text, err
		}),
	}
}

// unlimitedCap is the word for a cap that is not set.
const unlimitedCap = "infinity"

// capRow is the setting of one of broker.Caps.
func capRow(key, rabbit string, field func(*broker.Caps) *int, what string) setting {
	return setting{
		key: key, kind: "number", def: unlimitedCap, changes: atOnce, doc: "the most " + what, rabbit: rabbitKeys{keys: rabbit},
		set: into(func(c *config) *int { return field(&c.caps) }, func(text string) (int, error) {
			if text == unlimitedCap {
				return 0, nil
			}
			n, err := number[uint32](1, 1<<31-1)(text)
			if err != nil {
				err = fmt.Errorf("%w, nor the word %s", err, unlimitedCap)
			}
			return int(n), err
		}),
	}
}

// pattern accepts a regular expression as RabbitMQ writes them; nothing gives nil.
func pattern(text string) (*policy.Pattern, error) {
	if text == "" {
		return nil, nil
	}
	p, err := policy.CompilePattern(text)
	if err != nil {
		return nil, fmt.Errorf("is an %w", err)
	}
	return p, nil
}

// validatorKey names the module with which RabbitMQ checks passwords.
const validatorKey = "credential_validator.validation_backend"

// validators are the modules whose work amqpd does.
var validators = []string{
	"rabbit_credential_validator_accept_everything", "rabbit_credential_validator_min_password_length", "rabbit_credential_validator_password_regexp",
}

// validatedBy takes the option of one of RabbitMQ's validators if that is in use.
func validatedBy(validator, option, def string) func([]rabbitmq.Entry) (string, bool) {
	return func(found []rabbitmq.Entry) (string, bool) {
		return firstOf(valueOf(found, option), def), valueOf(found, validatorKey) == "rabbit_credential_validator_"+validator
	}
}

// checkPassword applies password-min-length and password-pattern to a new password.
func (c *config) checkPassword(password string) error {
	switch {
	case utf8.RuneCountInString(password) < int(c.passwordLength):
		return fmt.Errorf("it is shorter than the %d characters of %s", c.passwordLength, c.sources["password-min-length"])
	case c.passwordPattern != nil && !c.passwordPattern.MatchString(password):
		return fmt.Errorf("it does not match %s", c.sources["password-pattern"])
	}
	return nil
}

// vhostLimitsOf turns RabbitMQ's default_limits into the JSON of default-vhost-limits.
func vhostLimitsOf(found []rabbitmq.Entry) (string, bool) {
	var ids []string
	rules := map[string][]string{}
	for _, e := range found {
		parts := strings.Split(e.Key, ".")
		id, name, value := parts[2], strings.ReplaceAll(parts[3], "_", "-"), e.Value
		if name == "pattern" {
			quoted, _ := json.Marshal(value) // a string always has a JSON form
			value = string(quoted)
		}
		if rules[id] == nil {
			ids = append(ids, id)
		}
		rules[id] = append(rules[id], fmt.Sprintf("%q:%s", name, value))
	}
	objects := make([]string, len(ids))
	for i, id := range ids {
		objects[i] = "{" + strings.Join(rules[id], ",") + "}"
	}
	return "[" + strings.Join(objects, ",") + "]", true
}

// vhostLimits accepts the JSON of default-vhost-limits, or nothing.
func vhostLimits(text string) (all []broker.VhostLimits, err error) {
	var rules []struct {
		Pattern     string
		Connections *int64 `json:"max-connections"`
		Queues      *int64 `json:"max-queues"`
	}
	decoder := json.NewDecoder(strings.NewReader(firstOf(text, "[]")))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&rules) != nil {
		return nil, errors.New(`is not a list of rules such as [{"pattern":"^test","max-connections":10,"max-queues":100}]`)
	}
	for _, r := range rules {
		var rule broker.VhostLimits
		if rule.Pattern, err = pattern(firstOf(r.Pattern, ".*")); err != nil {
			return nil, fmt.Errorf("has the pattern %s, which %w", r.Pattern, err)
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

// allQueueTypes are the types of queues that there are.
var allQueueTypes = []string{"classic", "quorum"}

// queueTypesOf lists the types that RabbitMQ's configuration has not disabled.
func queueTypesOf(found []rabbitmq.Entry) (string, bool) {
	disabled := func(kind string) bool { return valueOf(found, "."+kind+".enabled") == "false" }
	return strings.Join(slices.DeleteFunc(slices.Clone(allQueueTypes), disabled), ","), true
}

// queueTypes accepts some of allQueueTypes. It never returns nil, which stands for all further down.
func queueTypes(text string) ([]string, error) {
	kinds := append([]string{}, list(text)...)
	for _, kind := range kinds {
		if _, err := oneOf(words(allQueueTypes))(kind); err != nil {
			return nil, fmt.Errorf("names %s, which %w", kind, err)
		}
	}
	return kinds, nil
}

// queueTypeOf takes a type as rabbitmq.conf names it, or by its Erlang module.
func queueTypeOf(text string) string {
	return strings.TrimSuffix(strings.TrimPrefix(text, "rabbit_"), "_queue")
}

// mechanismKeys decide which SASL mechanisms RabbitMQ offers.
const mechanismKeys = "auth_mechanisms.$name ssl_options.cacertfile " + pluginsKey + " " + rabbitmq.PluginKey + certificatePlugin

// certificatePlugin gives RabbitMQ the mechanism EXTERNAL.
const certificatePlugin = "rabbitmq_auth_mechanism_ssl"

// mechanismsOf lists those of RabbitMQ's mechanisms that there are here. A certificate logs
// nobody in there unless EXTERNAL is listed and its plugin is enabled.
func mechanismsOf(found []rabbitmq.Entry) (string, bool) {
	listed := rabbitmq.Conf(found).Find([]string{"auth_mechanisms.$name"})
	if len(listed) == 0 {
		return strings.Join(auth.MechanismNames(false), ","), valueOf(found, ".cacertfile") != ""
	}
	var names []string
	for _, e := range listed {
		if _, lacks := e.NotHere(); !lacks && (e.Value != "EXTERNAL" || pluginEnabled(found, certificatePlugin)) {
			names = append(names, e.Value)
		}
	}
	return strings.Join(names, ","), true
}
