package amqp

// This file has the shorthands that only tests use.

// ParsePublish parses the arguments of a basic.publish. The only error is ErrMalformed.
func ParsePublish(args []byte) (p Publish, err error) {
	if !p.parse(args) {
		return Publish{}, ErrMalformed
	}
	return p, nil
}

// Same is like [Value.Same] but does not allocate. Nested values must be identical byte for byte.
func (v RawValue) Same(w Value) bool {
	if fieldTypes[v.Kind].width == sized {
		return sameSized(v.Kind, w.kind) && string(v.Data) == w.str
	}
	return rawToValue(v, "").Same(w)
}
