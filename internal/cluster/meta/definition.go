package meta

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/plumbing/exactjson"
)

// Definition is one object that a user has defined, of any kind. It lets the bin keep, compare and restore all kinds in one way.
type Definition struct {
	Kind  string // the first word of Key, such as "policy" or "topic-permission"
	Vhost string // "" for a user or a global parameter
	Name  string // for a binding its destination, and for a permission its user
	Key   string // as in record.go
	// Put is the command that sets the object. It carries the whole object, even the fields that applying it would ignore.
	Put Command
}

// DefinitionOf returns the object that a command sets, or false if the command does something else.
func DefinitionOf(put Command) (Definition, bool) {
	var vhost, name, key string
	switch c := put.(type) {
	case PutVhost:
		vhost, name, key = c.Vhost.Name, c.Vhost.Name, vhostKey(c.Vhost.Name)
	case PutUser:
		name, key = c.User.Name, userKey(c.User.Name)
	case PutPermission:
		vhost, name, key = c.Permission.Vhost, c.Permission.User, permissionKey(&c.Permission)
	case PutTopicPermission:
		vhost, name, key = c.Permission.Vhost, c.Permission.User, topicPermissionKey(&c.Permission)
	case PutGlobalParameter:
		name, key = c.Parameter.Name, globalParameterKey(&c.Parameter)
	case PutParameter:
		vhost, name, key = c.Parameter.Vhost, c.Parameter.Name, parameterKey(&c.Parameter)
	case PutPolicy:
		vhost, name, key = c.Policy.Vhost, c.Policy.Name, policyKey(&c.Policy, c.Operator)
	case PutExchange:
		vhost, name, key = c.Exchange.Vhost, c.Exchange.Name, exchangeKey(&c.Exchange)
	case PutQueue:
		vhost, name, key = c.Queue.Vhost, c.Queue.Name, queueKey(&c.Queue)
	default:
		b, isBinding := BindingOf(put)
		if !isBinding {
			return Definition{}, false
		}
		b.arguments = b.Arguments.Canonical()
		vhost, name, key = b.Vhost, b.Destination, bindingKey(&b)
	}
	kind, _, _ := strings.Cut(key, "/")
	return Definition{Kind: kind, Vhost: vhost, Name: name, Key: key, Put: put}, true
}

// Define is DefinitionOf for a command that is known to set an object.
func Define(put Command) Definition {
	d, _ := DefinitionOf(put)
	return d
}

// BindingOf returns the binding that a command adds.
func BindingOf(c Command) (b Binding, isBinding bool) {
	switch c := c.(type) {
	case Bind:
		return c.Binding, true
	case BindLongKey:
		return c.Binding, true
	}
	return b, false
}

// finders has, for each kind of definition but the binding, the function that looks an object up by the names in its key.
var finders = map[string]func(v *View, names []string) (Command, bool){
	"vhost": func(v *View, n []string) (Command, bool) {
		found, exists := v.Vhost(n[0])
		return PutVhost{valueOf(found)}, exists
	},
	"user": func(v *View, n []string) (Command, bool) {
		found, exists := v.User(n[0])
		return PutUser{valueOf(found)}, exists
	},
	"permission": func(v *View, n []string) (Command, bool) {
		found, exists := v.Permission(n[1], n[0])
		return PutPermission{valueOf(found)}, exists
	},
	"topic-permission": func(v *View, n []string) (Command, bool) {
		found, exists := v.TopicPermission(n[1], n[0], n[2])
		return PutTopicPermission{valueOf(found)}, exists
	},
	"global-parameter": func(v *View, n []string) (Command, bool) {
		found, exists := v.GlobalParameter(n[0])
		return PutGlobalParameter{valueOf(found)}, exists
	},
	"parameter": func(v *View, n []string) (Command, bool) {
		found, exists := v.Parameter(n[0], n[1], n[2])
		return PutParameter{valueOf(found)}, exists
	},
	"policy": func(v *View, n []string) (Command, bool) {
		found, exists := v.Policy(n[0], n[1])
		return PutPolicy{Policy: valueOf(found)}, exists
	},
	"operator-policy": func(v *View, n []string) (Command, bool) {
		found, exists := v.OperatorPolicy(n[0], n[1])
		return PutPolicy{Policy: valueOf(found), Operator: true}, exists
	},
	"exchange": func(v *View, n []string) (Command, bool) {
		found, exists := v.Exchange(n[0], n[1])
		return PutExchange{Exchange: valueOf(found)}, exists
	},
	"queue": func(v *View, n []string) (Command, bool) {
		found, exists := v.Queue(n[0], n[1])
		return PutQueue{Queue: valueOf(found)}, exists
	},
}

func valueOf[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// definitionAt returns the object with a key. It finds no binding, because a key has only the hash of a binding's arguments.
func (v *View) definitionAt(key string) (Definition, bool) {
	const mostNames = 3
	words := strings.Split(key, "/")
	find, isKnown := finders[words[0]]
	if !isKnown {
		return Definition{}, false
	}
	names := make([]string, mostNames)
	for i, word := range words[1:min(len(words), 1+mostNames)] {
		names[i] = unescape(word)
	}
	put, exists := find(v, names)
	if !exists {
		return Definition{}, false
	}
	return DefinitionOf(put)
}

// unescape undoes escape.
func unescape(word string) string {
	pieces := strings.Split(word, "%")
	for i, piece := range pieces[1:] {
		if code, err := strconv.ParseUint(piece[:min(len(piece), 2)], 16, 8); err == nil && len(piece) >= 2 {
			pieces[i+1] = string([]byte{byte(code)}) + piece[2:]
		}
	}
	return strings.Join(pieces, "")
}

// Present returns the object that the view has in the place of d.
func (v *View) Present(d Definition) (Definition, bool) {
	b, isBinding := BindingOf(d.Put)
	if !isBinding {
		return v.definitionAt(d.Key)
	}
	vhost, exists := v.vhosts.get(b.Vhost)
	if exists {
		b.arguments = b.Arguments.Canonical()
		_, exists = vhost.bySource.items.Get(&b)
	}
	return d, exists
}

// Sum returns a hash of what a user has said about the object. It leaves out what the broker assigns, such as an ID. It also leaves
// out a user's password, because the bin keeps no replaced password.
func (d Definition) Sum() []byte {
	var text []byte
	switch c := d.Put.(type) {
	case PutUser:
		c.User.PasswordHash, c.User.HashingAlgorithm = "", ""
		text = Encode(c)
	case PutVhost:
		text = fmt.Append(Encode(c), c.Vhost.Protected)
	case PutQueue:
		text = []byte(c.Queue.Declaration())
	case PutExchange:
		x := &c.Exchange
		text = fmt.Append(nil, x.Type, x.Durable, x.AutoDelete, x.Internal, x.Arguments.Canonical())
	case PutParameter:
		text = canonicalJSON(c.Parameter.Value)
	case PutGlobalParameter:
		text = canonicalJSON(c.Parameter.Value)
	case Bind, BindLongKey: // its key says all
	default:
		text = Encode(c)
	}
	sum := sha256.Sum256(text)
	return sum[:16]
}

func canonicalJSON(text []byte) []byte {
	var value any
	if exactjson.Decode(text, &value) != nil {
		return text
	}
	return mustJSON(value)
}

// Declaration describes how a queue is declared. The text leaves out what differs between clients that mean the same queue: the
// order of the arguments, the width of their numbers, and whether they name the type.
func (q *Queue) Declaration() string {
	arguments := slices.Clone(q.DeclaredArguments().Without("x-queue-type"))
	arguments.Sort()
	return fmt.Sprintf("a %s queue (durable %t, auto-delete %t, arguments %s)", q.Kind, q.Durable, q.AutoDelete, arguments.AppendJSON(nil))
}

// Commands returns the commands that make an object as d describes it. They follow Put with what that command ignores.
func (d Definition) Commands() []Command {
	commands := []Command{d.Put}
	switch c := d.Put.(type) {
	case PutVhost:
		commands = append(commands, ProtectVhost{d.Name, c.Vhost.Protected}, DeleteVhostLimit{Vhost: d.Name})
		for _, l := range c.Vhost.Limits {
			commands = append(commands, PutVhostLimit{d.Name, l})
		}
	case PutUser:
		commands = append(commands, DeleteUserLimit{User: d.Name})
		for _, l := range c.User.Limits {
			commands = append(commands, PutUserLimit{d.Name, l})
		}
	}
	return commands
}

// DefinitionsIn returns the objects that some commands set. It is the reverse of Commands, for at most one virtual host.
func DefinitionsIn(commands []Command) (list []Definition) {
	var vhost PutVhost
	at := -1
	for _, command := range commands {
		switch c := command.(type) {
		case PutVhost:
			vhost, at = c, len(list)
		case ProtectVhost:
			vhost.Vhost.Protected = c.Protected
		case PutVhostLimit:
			vhost.Vhost.Limits = withLimit(vhost.Vhost.Limits, c.Limit)
		}
		if d, isPut := DefinitionOf(command); isPut {
			list = append(list, d)
		}
	}
	if at >= 0 {
		list[at].Put = vhost
	}
	return list
}
