package topology

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"amqpd/internal/amqpclient"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/links/federation"
	"amqpd/internal/links/shovel"
	"amqpd/internal/plumbing/spelling"
	"amqpd/internal/plumbing/units"
	"amqpd/internal/policy"
)

// YAML guesses the type of a value from its looks, and templates put quotes around everything. So the routing key 404 arrives as
// a number, and a limit as the text "2". The broker refuses some values of the wrong type, and stores others without any effect.
// A form says which type a known key takes, so that the value can be converted.

// form describes the values of a key. The zero form takes any value as it is.
type form struct {
	holds       valueType
	hasFraction bool                  // the number need not be whole
	isURI       bool                  // the value may have a password
	members     map[string]form       // of a table, or of the tables in a list
	each        *form                 // of all members of a table or all elements of a list, if they are alike
	refusesKey  func(key string) bool // reports whether a file cannot add a key to the table; nil if it can add any

	// The broker takes any value for a few arguments, as RabbitMQ does. check says which of the values have an effect.
	check *policy.Check
}

var (
	textForm, flagForm, numberForm = form{holds: aText}, form{holds: aFlag}, form{holds: aNumber}

	argumentsForm, definitionForm = settingForms()
	knownArguments                = slices.Sorted(maps.Keys(argumentsForm.members))
	knownKeys                     = slices.Sorted(maps.Keys(definitionForm.members))

	limitsForm     = formOfLimits()
	parameterForms = formsOfParameters()
)

// settingForms returns the forms of the arguments of a queue or an exchange, and of the definition of a policy.
func settingForms() (arguments, definition form) {
	arguments = tableForm(map[string]form{
		"hash-header": textForm, "hash-property": textForm, "x-delayed-type": textForm, "x-recent-history-length": numberForm,
	})
	definition = tableForm(map[string]form{"federation-upstream": textForm, "federation-upstream-set": textForm})
	for i := range policy.Table {
		row := &policy.Table[i]
		key := formOfCheck(row.Policy)
		arguments.members[row.Argument] = formOfCheck(row.Arg)
		if row.Arg.Form == policy.FormAny && row.Key != "" {
			arguments.members[row.Argument] = form{holds: key.holds, check: &row.Policy}
		}
		definition.members[row.Key], definition.members[row.Alias] = key, key
	}
	delete(arguments.members, "")
	delete(definition.members, "")
	names := slices.Sorted(maps.Keys(arguments.members))
	arguments.refusesKey = func(key string) bool {
		_, isMisspelt := misspelt(key, names)
		return isMisspelt
	}
	definition.refusesKey = func(key string) bool { return len(policy.Definition{key: nil}.Unknown()) > 0 }
	return arguments, definition
}

var typeOfForm = map[policy.Form]valueType{
	policy.FormInteger: aNumber, policy.FormNumber: aNumber, policy.FormCount: aNumberOrWord, policy.FormNodes: aNumberOrWord,
	policy.FormText: aText, policy.FormName: aText, policy.FormWord: aText, policy.FormAge: aText, policy.FormFlag: aFlag,
	policy.FormRate: aText,
}

func formOfCheck(c policy.Check) form {
	return form{holds: typeOfForm[c.Form], hasFraction: c.Form == policy.FormNumber}
}

func tableForm(members map[string]form) form { return form{holds: aTable, members: members} }

func formOfLimits() form {
	limits := tableForm(map[string]form{})
	for _, l := range policy.Limits {
		limits.members[l.Name] = numberForm
	}
	return limits
}

// formsOfParameters returns the form of a parameter's value, by its component.
func formsOfParameters() map[string]form {
	shovelKeys, propertyKeys := shovel.Keys()
	upstreamKeys, memberKeys := federation.Keys()
	ofShovel := linkMembers(shovelKeys)
	for _, key := range []string{"src-queue-args", "dest-queue-args", "src-consumer-args"} {
		ofShovel[key] = tableForm(argumentsForm.members)
	}
	ofShovel["dest-publish-properties"] = tableForm(linkMembers(propertyKeys))
	ofShovel["publish-properties"] = ofShovel["dest-publish-properties"]
	ofShovel["dest-headers"] = form{each: &textForm}
	ofShovel["dest-dead-letter-on"] = form{each: &numberForm}
	return map[string]form{
		shovel.Kind:                  tableForm(ofShovel),
		federation.ComponentUpstream: tableForm(linkMembers(upstreamKeys)),
		federation.ComponentSet:      {members: linkMembers(memberKeys)},
		meta.ComponentVhostLimits:    limitsForm,
		meta.ComponentOperatorPolicy: tableForm(map[string]form{
			"pattern": textForm, "apply-to": textForm, "priority": numberForm, "definition": definitionForm,
		}),
	}
}

func linkMembers(keys []amqpclient.Key) map[string]form {
	types := map[string]valueType{"name": aText, "text": aText, "number": aNumber, "switch": aFlag, "after": aNumberOrWord}
	members := map[string]form{}
	for _, key := range keys {
		members[key.Name] = form{holds: types[key.Takes], isURI: key.Takes == "uri" || key.Takes == "destination", hasFraction: true}
	}
	return members
}

// formOf returns the form of a field. The arguments of a binding are headers to match, so their types are the author's choice.
func (o Object) formOf(f field) form {
	switch {
	case f.name == "arguments" && o.Section != document.Bindings:
		return argumentsForm
	case f.name == "definition":
		return definitionForm
	case f.name == "limits":
		return limitsForm
	case f.name == "value" && o.Section == document.Parameters:
		return parameterForms[o.Text("component")]
	}
	return form{holds: f.holds}
}

// convert returns the value for a scalar that was typed as the given text.
func (f form) convert(key, typed string) (any, error) {
	if f.holds == aFlag {
		switch strings.ToLower(typed) {
		case "true", "yes", "y", "on":
			return true, nil
		case "false", "no", "n", "off":
			return false, nil
		}
		return nil, fmt.Errorf("%s must be true or false", key)
	}
	if f.holds != aText && decimal.MatchString(typed) {
		if !f.hasFraction { // some programs write every number with a point
			typed = strings.TrimSuffix(typed, ".0")
		}
		return f.checked(key, json.Number(typed))
	}
	value, err := units.Value(key, typed)
	if err != nil {
		return nil, err
	}
	if _, isText := value.(string); isText && f.holds == aNumber {
		return nil, fmt.Errorf("%s must be a decimal number, not %q", key, typed)
	}
	return f.checked(key, value)
}

// checked refuses a value that the broker would store without effect.
func (f form) checked(key string, value any) (any, error) {
	if f.check == nil {
		return value, nil
	}
	if f.holds == aText {
		if !slices.Contains(f.check.Words, document.Text(value)) {
			return nil, fmt.Errorf("%s cannot be %q; %s", key, value, advice(document.Text(value), f.check.Words))
		}
		return value, nil
	}
	n, err := value.(json.Number).Int64()
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s must be a whole number up to %d", key, int64(math.MaxInt64))
	case n < f.check.Min:
		return nil, fmt.Errorf("%s must be %d or more", key, f.check.Min)
	}
	return value, nil
}

// takes reports whether a value that the broker has stored is one that a file can give the key.
func (f form) takes(key string, value any) bool {
	if value == nil {
		return false
	}
	if !f.holds.isScalar() {
		return true
	}
	switch value.(type) {
	case []any:
		return f.holds == aNumberOrWord
	case Table:
		return false
	}
	converted, err := f.convert(key, fmt.Sprint(value))
	return err == nil && converted == value
}

// withoutIdle returns an object of the broker without the settings that have no effect, and their number. Clients and imports
// can store such settings, as RabbitMQ lets them, but a file cannot. A setting stays if wanted has that key too.
func (o Object) withoutIdle(wanted Table) (_ Object, idle int) {
	for _, f := range o.section().fields {
		stored, isTable := o.Fields[f.name].(Table)
		if shape := o.formOf(f); isTable && shape.members != nil {
			o = o.with(f.name, shape.withoutIdle(stored, document.TableOf(wanted[f.name]), &idle))
		}
	}
	return o, idle
}

func (f form) withoutIdle(stored, wanted Table, idle *int) Table {
	kept := Table{}
	for key, value := range stored {
		member := f.members[key]
		if nested, isTable := value.(Table); isTable && member.members != nil {
			value = member.withoutIdle(nested, document.TableOf(wanted[key]), idle)
		}
		_, isWanted := wanted[key]
		if !isWanted && (!member.takes(key, value) || (f.refusesKey != nil && f.refusesKey(key))) {
			*idle++
			continue
		}
		kept[key] = value
	}
	return kept
}

// misspelt returns the known name that an unknown name probably stands for.
func misspelt(name string, known []string) (meant string, found bool) {
	if slices.Contains(known, name) {
		return "", false
	}
	if slices.Contains(known, "x-"+name) {
		return "x-" + name, true
	}
	typos := min(2, len(name)/5)
	for _, candidate := range known {
		isAsLong := max(len(name)-len(candidate), len(candidate)-len(name)) <= typos // much cheaper than counting the edits
		if isAsLong && spelling.Edits(name, candidate) <= typos {
			return spelling.Nearest(name, known), true
		}
	}
	return "", false
}
