// Package patchtest applies JSON patches in tests, the way a client does.
package patchtest

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Decode parses JSON and keeps all digits of numbers.
func Decode(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(v)
}

// Apply applies a patch the way a client does.
func Apply(t testing.TB, text, patch []byte) any {
	t.Helper()
	var doc any
	var ops []struct {
		Op, Path string
		Value    any
	}
	if err := Decode(text, &doc); err != nil {
		t.Fatal(err)
	}
	if err := Decode(patch, &ops); err != nil {
		t.Fatalf("the patch is not JSON: %v: %s", err, patch)
	}
	for _, op := range ops {
		if op.Path == "" {
			doc = op.Value
			continue
		}
		keys := strings.Split(op.Path, "/")[1:]
		doc = applyAt(t, doc, keys, op.Op, op.Value)
	}
	return doc
}

// applyAt applies one operation below doc and returns doc.
func applyAt(t testing.TB, doc any, keys []string, op string, v any) any {
	t.Helper()
	key := strings.NewReplacer("~1", "/", "~0", "~").Replace(keys[0])
	switch doc := doc.(type) {
	case map[string]any:
		_, exists := doc[key]
		switch {
		case len(keys) > 1:
			doc[key] = applyAt(t, doc[key], keys[1:], op, v)
		case exists == (op == "add"):
			t.Fatalf("%s of %s, key exists: %v", op, key, exists)
		case op == "remove":
			delete(doc, key)
		default:
			doc[key] = v
		}
		return doc
	case []any:
		i, err := strconv.Atoi(key)
		if err != nil || i < 0 || i > len(doc) || i == len(doc) && op != "add" {
			t.Fatalf("%s at %s of %d", op, key, len(doc))
		}
		switch {
		case len(keys) > 1:
			doc[i] = applyAt(t, doc[i], keys[1:], op, v)
		case op == "add":
			return slices.Insert(doc, i, v)
		case op == "remove":
			return slices.Delete(doc, i, i+1)
		default:
			doc[i] = v
		}
		return doc
	}
	t.Fatalf("nothing at %s of %v", key, doc)
	return nil
}
