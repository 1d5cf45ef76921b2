package importplan

import (
	"fmt"
	"slices"
	"testing"
)

const adminU = `'users':[{'name':'u','password_hash':'1','tags':['administrator']}]`

func TestAddedLogins(t *testing.T) {
	last := Make(&Target{}, parse(t, adminU), Options{}).Record
	got := Make(&Target{Last: last}, parse(t, adminU, vhostV, mayUseV, queueQ), Options{Overwrite: true}).AddedLogins(last)
	want := []string{"user 'u' (administrator), which was deleted on the target", "permission of user 'u' in vhost 'v'"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSurplusLogins(t *testing.T) {
	target := parse(t, adminU, vhostV, mayUseV)
	imported := Make(&Target{}, target, Options{}).Record
	for _, c := range []struct {
		source Definitions
		record Record
		want   string
	}{
		{target, imported, "[] []"},
		{nil, imported, "[user 'u' (administrator)] []"},
		{nil, nil, "[] [user 'u' (administrator)]"},
		{parse(t, adminU), imported, "[permission of user 'u' in vhost 'v'] []"},
	} {
		got := fmt.Sprint(SurplusLogins(c.source, target, nil, c.record))
		if got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
