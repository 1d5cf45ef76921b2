package meta

import "encoding/json"

// ClosedParameter names the global parameter that exists while the cluster is closed to clients. It is one of the
// cluster's own records, so no export or backup has it. Its value is described in internal/api.
const ClosedParameter = "internal_closed"

// Closed reports whether the cluster is closed to clients.
func (v *View) Closed() bool { return v.ClosedRecord() != nil }

// ClosedRecord returns the value of ClosedParameter, or nil while the cluster is open.
func (v *View) ClosedRecord() json.RawMessage {
	if p, closed := v.globals.get(ClosedParameter); closed {
		return p.Value
	}
	return nil
}
