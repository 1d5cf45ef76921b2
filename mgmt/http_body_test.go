package mgmt

import (
	"encoding/json"
	"testing"
)

func TestUnquote_AgreesWithTheDecoder(t *testing.T) {
	for _, value := range []string{`""`, `"plain"`, `"é"`, `"a\"b\n\u00e9"`, "\"\xff\"", `1`, `["a"]`, `{}`, ``} {
		var want string
		err := json.Unmarshal([]byte(value), &want)
		if got, isString := unquote(json.RawMessage(value)); string(got) != want || isString != (err == nil) {
			t.Errorf("%q gives %q, %t", value, got, isString)
		}
	}
}
