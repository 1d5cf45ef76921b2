package meta

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/policy"
)

// Each importer method in this file reads one item of the section that it is named after, and returns
// the corresponding commands. Fields are read in the order of management-api §13.1.

func (im *importer) user(it *item) []Command {
	u := User{Name: it.ownName()}
	it.object = fmt.Sprintf("user '%s'", u.Name)
	u.HashingAlgorithm = it.textOr("hashing_algorithm", ImpliedHashing(im.version, it.textOr("password_hash", "")))
	u.PasswordHash = im.passwordHash(it, &u)
	u.Tags = it.tags("tags")
	commands := []Command{PutUser{u}}
	for _, l := range it.limits("limits", policy.UserLimits) {
		commands = append(commands, PutUserLimit{u.Name, l})
	}
	return commands
}

// passwordHash reads password_hash, or hashes password. A user with neither cannot log in with a
// password.
func (im *importer) passwordHash(it *item, u *User) string {
	switch {
	case it.has("password") && it.has("password_hash"):
		it.fail("password", errors.New("both_password_and_password_hash_are_provided"))
	case it.has("password"):
		if im.options.HashPassword == nil {
			it.fail("password", errors.New("a clear-text password is not accepted here"))
			return ""
		}
		algorithm, hash, err := im.options.HashPassword(it.textOr("hashing_algorithm", ""), it.text("password"))
		if err != nil {
			it.fail("password", err)
		}
		u.HashingAlgorithm = algorithm
		// Each hash has a new salt, so replacing the hash of an unchanged password would count as a change of the user.
		old, exists := im.trial.next.User(u.Name)
		mayKeep := exists && old.HashingAlgorithm == algorithm && im.options.KeepsHash != nil
		if mayKeep && im.options.KeepsHash(algorithm, old.PasswordHash, hash, it.text("password")) {
			return old.PasswordHash
		}
		return hash
	case it.has("password_hash"):
		hash := it.text("password_hash")
		if _, err := base64.StdEncoding.DecodeString(hash); err != nil {
			it.fail("password_hash", errors.New("not base64"))
		}
		return hash
	}
	return ""
}

// limits reads an object of limits and returns them sorted by name.
func (it *item) limits(field string, scope policy.LimitScope) []Limit {
	if !it.has(field) {
		return nil
	}
	raw := it.objectOf(field, it.fields[field])
	if err := policy.ValidateLimits(scope, raw); err != nil {
		it.fail(field, err)
		return nil
	}
	var limits []Limit
	for _, name := range sortedKeys(raw) {
		value, _ := policy.Normalise(raw[name]).(int64)
		limits = append(limits, Limit{name, value})
	}
	return limits
}

// protectedKey is the field of a virtual host that holds Vhost.Protected.
const protectedKey = "protected_from_deletion"

// vhost updates only the fields that the item contains. A plain list of names, which is all that 3.10
// exports, therefore keeps existing descriptions.
func (im *importer) vhost(it *item) []Command {
	info := Vhost{Name: it.ownName()}
	it.object = fmt.Sprintf("vhost '%s'", info.Name)
	old, exists := im.trial.next.Vhost(info.Name)
	if exists {
		info = *old
	}
	details := []*item{it}
	if it.has("metadata") { // 3.8 and later put the newer fields here as well
		if hasTooManyFields(it.fields["metadata"]) {
			it.fail("metadata", errTooManyFields)
			return nil
		}
		metadata := *it
		metadata.fields = nil
		if text := it.fields["metadata"]; json.Unmarshal(text, &metadata.fields) != nil {
			it.fail("metadata", expected("an object", text))
			return nil
		}
		details = []*item{&metadata, it}
	}
	protected := info.Protected
	for _, d := range details {
		d.vhostDetails(&info)
		protected = d.booleanOr(protectedKey, protected)
		if d.err != nil {
			it.err = d.err
			return nil
		}
	}
	var commands []Command
	if !exists || !reflect.DeepEqual(info, *old) {
		commands = append(commands, PutVhost{info})
	}
	if protected != info.Protected {
		commands = append(commands, ProtectVhost{info.Name, protected})
	}
	for _, l := range it.limits("limits", policy.VhostLimits) {
		commands = append(commands, PutVhostLimit{info.Name, l})
	}
	return commands
}

func (it *item) vhostDetails(info *Vhost) {
	info.Description = it.textOr("description", info.Description)
	if it.has("tags") {
		info.Tags = it.tags("tags")
	}
	if it.has("tracing") {
		info.Tracing = it.boolean("tracing")
	}
	if !it.has("default_queue_type") {
		return
	}
	switch kind := it.text("default_queue_type"); kind {
	case "undefined", "": // RabbitMQ's spelling of "not set"
		info.DefaultQueueType = ""
	default:
		if _, ok := policy.ParseKind(kind); !ok {
			it.fail("default_queue_type", fmt.Errorf("unknown queue type '%s'", kind))
		}
		info.DefaultQueueType = kind
	}
}

func (im *importer) permission(it *item) []Command {
	p := Permission{User: it.text("user"), Vhost: it.text("vhost")}
	it.object = fmt.Sprintf("permission of user '%s' in vhost '%s'", p.User, p.Vhost)
	p.Configure = im.pattern(it, "configure")
	p.Write = im.pattern(it, "write")
	p.Read = im.pattern(it, "read")
	return []Command{PutPermission{p}}
}

func (im *importer) topicPermission(it *item) []Command {
	p := TopicPermission{User: it.text("user"), Vhost: it.text("vhost"), Exchange: it.text("exchange")}
	it.object = fmt.Sprintf("topic permission of user '%s' for exchange '%s' in vhost '%s'", p.User, p.Exchange, p.Vhost)
	p.Write = im.pattern(it, "write")
	p.Read = im.pattern(it, "read")
	return []Command{PutTopicPermission{p}}
}

// pattern reads a regular expression. An oversized one, which earlier releases accepted, is imported
// but matches nothing.
func (im *importer) pattern(it *item, field string) string {
	pattern := it.text(field)
	switch err := policy.CheckPattern(pattern); {
	case policy.TooLarge(err):
		im.withoutEffect(it, "%s: %v", field, err)
	case err != nil:
		it.fail(field, err)
	}
	return pattern
}

// vhostOf returns the virtual host that an item is imported into.
func (im *importer) vhostOf(it *item) string {
	if im.options.PerVhost {
		return im.options.Vhost
	}
	return it.text("vhost")
}

func resource(kind, vhost, name string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", kind, name, vhost)
}

func (im *importer) parameter(it *item) []Command {
	p := Parameter{Vhost: im.vhostOf(it), Component: it.text("component"), Name: it.text("name")}
	it.object = resource("parameter '"+p.Component+"'", p.Vhost, p.Name)
	p.Value = it.any("value")
	if it.err != nil {
		return nil
	}
	switch p.Component {
	case ComponentOperatorPolicy:
		return im.policyOf(it, "value", p.Vhost, p.Name, it.objectOf("value", p.Value), true)
	case ComponentPolicy:
		it.fail("component", errors.New("policies may not be set using this method"))
	case ComponentVhostLimits:
		var commands []Command
		for _, l := range it.limits("value", policy.VhostLimits) {
			commands = append(commands, PutVhostLimit{p.Vhost, l})
		}
		return commands
	case componentShovel:
		return im.shovel(it, p.InOwnVhost())
	case "federation-upstream", "federation-upstream-set":
		return []Command{PutParameter{p.InOwnVhost()}}
	}
	im.withoutEffect(it, "component %s", p.Component)
	return []Command{PutParameter{p}}
}

// shovel pauses only a shovel that the import creates, because a file that is loaded at every start would otherwise undo each
// resume. The mark comes first, so that the shovel never runs, even if the two commands are committed separately.
func (im *importer) shovel(it *item, p Parameter) []Command {
	_, exists := im.trial.next.Parameter(p.Vhost, p.Component, p.Name)
	if it.booleanOr("_paused", false) && !exists {
		return []Command{putPauseMark(p.Vhost, p.Name), PutParameter{p}}
	}
	return []Command{PutParameter{p}}
}

func (im *importer) globalParameter(it *item) []Command {
	p := GlobalParameter{Name: it.ownName()}
	it.object = fmt.Sprintf("global parameter '%s'", p.Name)
	p.Value = it.any("value")
	if p.Name == ClosedParameter || IsRestoreRecord(p.Name) { // no export has it, and a file must not close the cluster
		it.fail("name", errors.New("is reserved"))
	}
	if p.Name == ClusterName || p.Name == InternalClusterID {
		it.text("value") // must be a string
	}
	if p.Name == LineageParameter || (p.Name == InternalClusterID && im.options.KeepClusterID) {
		return nil
	}
	return []Command{PutGlobalParameter{p}}
}

func (im *importer) policy(it *item) []Command {
	vhost, name := im.vhostOf(it), it.ownName()
	it.object = resource("policy", vhost, name)
	return im.policyOf(it, "", vhost, name, it.objectOf("", it.source), false)
}

func (im *importer) policyOf(it *item, field, vhost, name string, raw map[string]any, operator bool) []Command {
	p, err := policy.DecodeImported(vhost, name, raw, operator)
	if err != nil {
		it.fail(field, err)
	}
	if unknown := p.Definition.Unknown(); len(unknown) > 0 {
		im.withoutEffect(it, "keys %s", strings.Join(unknown, ", "))
	}
	for _, fault := range p.Definition.Ignored() {
		im.withoutEffect(it, "%s", fault)
	}
	if err := policy.CheckPattern(p.Pattern); err != nil {
		im.withoutEffect(it, "pattern: %v", err)
	}
	return []Command{PutPolicy{Policy: p, Operator: operator}}
}

func (im *importer) queue(it *item) []Command {
	q := Queue{Vhost: im.vhostOf(it), Name: it.ownName(), Home: im.options.Home}
	if isSystemName(q.Name) && !im.options.ServerNamed {
		return nil
	}
	it.object = resource("queue", q.Vhost, q.Name)
	q.Durable = it.booleanOr("durable", true)
	q.AutoDelete = it.booleanOr("auto_delete", false)
	if isSystemName(q.Name) && (!q.Durable || q.AutoDelete) {
		return nil
	}
	q.Arguments = policy.WithoutUndefinedType(it.table("arguments"))
	if q.Retired() {
		q.Arguments = q.Arguments.With(owedArgument, amqp.Long(AllOwed))
	}
	// RabbitMQ ignores the field type, so applications declare such a queue without that type. An export of amqpd has the field
	// only to say that a classic queue is older than the default type.
	stated := it.textOr("type", "")
	if _, typed := q.Arguments.Get(queueTypeArgument); !typed && stated != policy.Classic.String() {
		im.applyDefaultType(&q)
	}
	if it.err == nil {
		im.checkKind(it, &q)
	}
	if it.err == nil && stated != "" && stated != q.Kind {
		im.withoutEffect(it, "the field type; the queue is a %s queue, because only the argument x-queue-type chooses a type", q.Kind)
	}
	return []Command{PutQueue{Queue: q}}
}

const queueTypeArgument = "x-queue-type"

// applyDefaultType gives a queue without a type the default type, as a declaration would. A queue that
// is incompatible with that type, such as a priority queue, stays classic.
func (im *importer) applyDefaultType(q *Queue) {
	name := im.options.DefaultQueueType
	if v, exists := im.trial.next.Vhost(q.Vhost); exists && v.DefaultQueueType != "" {
		name = v.DefaultQueueType
	}
	kind, known := policy.ParseKind(name)
	if !known || kind == policy.Classic || !q.Durable || q.AutoDelete {
		return
	}
	args := q.Arguments.With(queueTypeArgument, amqp.LongStr(name))
	usable, _ := policy.Usable(policy.Classic, args)
	if kept := im.options.QueueType; (kept == nil || kept(kind)) && policy.CheckArguments(kind, usable) == nil {
		q.Arguments = args
	}
}

// checkKind validates a queue's arguments and properties as a declaration does (amqp-behaviour §4.1,
// §4.4), and sets its Kind. It only reports the arguments that the queue will ignore.
func (im *importer) checkKind(it *item, q *Queue) {
	kind, wrong := policy.KindOf(q.Arguments)
	usable, ignored := policy.Usable(kind, q.Arguments)
	for _, bad := range ignored {
		im.withoutEffect(it, "%s", bad.Text("the queue"))
	}
	if bad := policy.CheckArguments(kind, usable); bad != nil {
		wrong = bad
	}
	switch known := im.options.QueueType; {
	case wrong != nil:
		it.fail("arguments", wrong)
	case kind != policy.Classic && q.AutoDelete:
		it.fail("auto_delete", fmt.Errorf("invalid property 'auto-delete' for %s", it.object))
	case kind != policy.Classic && !q.Durable:
		it.fail("durable", fmt.Errorf("invalid property 'non-durable' for %s", it.object))
	case known != nil && !known(kind):
		it.fail("arguments", fmt.Errorf("queues of type %s are not supported", kind))
	}
	q.Kind = kind.String()
}

func (im *importer) exchange(it *item) []Command {
	x := Exchange{Vhost: im.vhostOf(it), Name: it.text("name")}
	if isSystemName(x.Name) {
		return nil
	}
	it.object = resource("exchange", x.Vhost, x.Name)
	x.Type = it.textOr("type", "direct")
	x.Durable = it.booleanOr("durable", true)
	x.AutoDelete = it.booleanOr("auto_delete", false)
	x.Internal = it.booleanOr("internal", false)
	x.Arguments = it.table("arguments")
	if known := im.options.ExchangeType; it.err == nil && known != nil && !known(x.Type) {
		im.withoutEffect(it, "type %s", x.Type)
	}
	if bad := policy.CheckExchangeArguments(x.Arguments); bad != nil {
		it.fail("arguments", bad)
	}
	return []Command{PutExchange{Exchange: x}}
}

func (im *importer) binding(it *item) []Command {
	b := Binding{Source: it.text("source"), Vhost: im.vhostOf(it), Destination: it.text("destination")}
	it.object = fmt.Sprintf("binding from '%s' to '%s' in vhost '%s'", b.Source, b.Destination, b.Vhost)
	b.DestinationType = it.textOr("destination_type", destinationQueue)
	if b.DestinationType != destinationQueue && b.DestinationType != destinationExchange {
		it.fail("destination_type", fmt.Errorf("'%s' is neither 'queue' nor 'exchange'", b.DestinationType))
	}
	if b.Key = NullKey; string(it.fields["routing_key"]) != "null" {
		b.Key = it.textOr("routing_key", "")
	}
	b.Arguments = it.table("arguments")
	return []Command{NewBind(b)}
}
