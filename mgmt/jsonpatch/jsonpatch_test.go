package jsonpatch

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"amqpd/mgmt/jsonpatch/patchtest"
)

// checkPatch computes the patch from old to new, applies it and checks the result.
func checkPatch(t testing.TB, old, new string) {
	t.Helper()
	p := &patcher{max: 1 << 30}
	p.out = append(p.out, '[')
	p.compare([]byte(old), []byte(new), 0)
	p.out = append(p.out, ']')
	var want any
	if err := patchtest.Decode([]byte(new), &want); err != nil {
		t.Fatal(err)
	}
	if got := patchtest.Apply(t, []byte(old), p.out); !reflect.DeepEqual(got, want) {
		t.Errorf("from %s by %s: %v; want %s", old, p.out, got, new)
	}
}

func TestPatch(t *testing.T) {
	for _, c := range [][3]string{
		{`{"a":1}`, `{"a":1}`, `[]`},
		{`{"a":1}`, `{"a":2}`, `[{"op":"replace","path":"/a","value":2}]`},
		{`{"a":{"b":1,"c":2}}`, `{"a":{"b":1}}`, `[{"op":"remove","path":"/a/c"}]`},
		{`{"a":null}`, `{"a":null,"b/~":[1]}`, `[{"op":"add","path":"/b~1~0","value":[1]}]`},
		{`[1,2,3]`, `[0,1,3]`, `[{"op":"remove","path":"/1"},{"op":"add","path":"/0","value":0}]`},
		{`{"samples":[{"sample":5,"timestamp":10},{"sample":4,"timestamp":5}]}`, `{"samples":[{"sample":6,"timestamp":15},{"sample":5,"timestamp":10}]}`,
			`[{"op":"remove","path":"/samples/1"},{"op":"add","path":"/samples/0","value":{"sample":6,"timestamp":15}}]`},
		{`[{"name":"a","n":1},{"name":"b","n":1}]`, `[{"name":"b","n":2}]`, `[{"op":"remove","path":"/0"},{"op":"replace","path":"/0/n","value":2}]`},
		{`{}`, `[]`, `[{"op":"replace","path":"","value":[]}]`},
	} {
		p := &patcher{max: 1 << 20, out: []byte{'['}}
		p.compare([]byte(c[0]), []byte(c[1]), 0)
		if got := string(p.out) + "]"; got != c[2] {
			t.Errorf("%s to %s: %s; want %s", c[0], c[1], got, c[2])
		}
		checkPatch(t, c[0], c[1])
	}
	if _, short := Make([]byte(`{"a":1}`), []byte(`{"a":2}`)); short {
		t.Error("a patch longer than the answer counts as short")
	}
}

// Duplicate, escaped and very many keys, which the API's own objects never have, are patched
// correctly.
func TestPatch_StrangeKeys(t *testing.T) {
	many := func(last string) string {
		var b strings.Builder
		b.WriteString("{")
		for i := range maxPatchMembers {
			b.WriteString(`"k` + strconv.Itoa(i) + `":0,`)
		}
		return b.String() + `"l":` + last + "}"
	}
	for _, c := range [][2]string{
		{`{"a":1,"a":2}`, `{"a":2,"a":2}`}, {`{"\u0061":1}`, `{"a":2}`}, {`{"\/":1}`, `{"\/":2}`}, {many("1"), many("2")},
		{strings.Repeat("[", 50) + "1" + strings.Repeat("]", 50), strings.Repeat("[", 50) + "2" + strings.Repeat("]", 50)},
	} {
		checkPatch(t, c[0], c[1])
	}
}

func FuzzPatch(f *testing.F) {
	f.Add(`{"a":[{"name":"x","v":1}]}`, `{"a":[{"name":"y"},{"name":"x","v":2}]}`)
	f.Add(`[1,"a",null,{}]`, ` [ "a" , 1 , {"b" : [ ] } ] `)
	f.Add(`{"a":"}\"{"}`, `{"a":"],["}`)
	f.Fuzz(func(t *testing.T, old, new string) {
		if !json.Valid([]byte(old)) || !json.Valid([]byte(new)) {
			return
		}
		checkPatch(t, strings.TrimSpace(old), strings.TrimSpace(new))
	})
}
