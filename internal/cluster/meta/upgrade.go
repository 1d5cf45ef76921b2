package meta

import "strconv"

// finalizedParameter names the global parameter with the last release that an operator has given up going back to.
const finalizedParameter = "internal_finalized_past"

// FinalizeUpgrade returns the command that ends the hold of an upgrade from a release.
func FinalizeUpgrade(from string) Command {
	return PutGlobalParameter{Parameter: GlobalParameter{Name: finalizedParameter, Value: []byte(strconv.Quote(from))}}
}

// Finalized reports whether the last FinalizeUpgrade was that of an upgrade from the given release.
func (v *View) Finalized(from string) bool {
	p, exists := v.globals.get(finalizedParameter)
	return exists && string(p.Value) == strconv.Quote(from)
}
