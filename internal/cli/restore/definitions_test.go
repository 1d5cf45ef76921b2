package restore

import (
	"encoding/json"
	"fmt"
	"testing"
)

// Each permission needs its user. If a half repeated all users, halving would hardly shrink a request, and never end.
func TestHalve_ShrinksATrialOfManyUsersWithPermissions(t *testing.T) {
	all := sectionItems{"vhosts": {json.RawMessage(`{"name":"v"}`)}}
	for i := range 100 {
		all["users"] = append(all["users"], fmt.Appendf(nil, `{"name":"u%d"}`, i))
		all["permissions"] = append(all["permissions"], fmt.Appendf(nil, `{"user":"u%d","vhost":"v"}`, i))
	}
	halves, err := halve(all.encode(map[string]json.RawMessage{}), true)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range halves {
		var half sectionItems
		if err := json.Unmarshal(text, &half); err != nil {
			t.Fatal(err)
		}
		needed, _ := half.splitOff(half.names())
		if len(half["permissions"]) != 50 || len(half["users"]) != 50 || len(needed["users"]) != 50 || len(needed["vhosts"]) != 1 {
			t.Errorf("a half should have 50 permissions with their users and virtual host, but is %s", text)
		}
	}
}
