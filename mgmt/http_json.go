package mgmt

import (
	"amqpd/mgmt/jsonshape"
)

// Short names for the parts of package jsonshape that nearly every table of fields uses.
type (
	value   = jsonshape.Value
	object  = jsonshape.Object
	member  = jsonshape.Member
	encoder = jsonshape.Encoder
)

var missing, null = jsonshape.Missing, jsonshape.Null

func str(s string) value                     { return jsonshape.String(s) }
func strs(s []string) value                  { return jsonshape.Strings(s) }
func integer[N jsonshape.Integer](n N) value { return jsonshape.Int(n) }
func boolean(b bool) value                   { return jsonshape.Bool(b) }
func list(items ...value) value              { return jsonshape.List(items...) }
func of(c jsonshape.Composite) value         { return jsonshape.Wrap(c) }

// onlyTrue is a boolean that is omitted if it is false.
func onlyTrue(b bool) value {
	if b {
		return boolean(true)
	}
	return missing
}

// obj returns an object with the given members. Members whose value is missing are omitted.
func obj(members ...member) object { return members }

// m returns a member for obj.
func m(key string, v value) member { return member{Key: key, Value: v} }
