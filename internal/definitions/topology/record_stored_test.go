package topology

import (
	"encoding/json"
	"testing"
)

// Clusters store these hashes, so a change would make apply forget what it owns.
func TestRecord_HashesNeverChange(t *testing.T) {
	var export map[string]any
	err := json.Unmarshal([]byte(`{"users":[{"name":"u"}], "vhosts":[{"name":"v"}], "permissions":[{"vhost":"v","user":"u"}],
		"topic_permissions":[{"vhost":"v","user":"u","exchange":"x"}], "global_parameters":[{"name":"g"}], "policies":[{"name":"p"}],
		"parameters":[{"component":"c","name":"n"}], "exchanges":[{"name":"x"}], "queues":[{"name":"<q>"}],
		"bindings":[{"source":"x","destination":"<q>","arguments":{"a":1.5}}]}`), &export)
	if err != nil {
		t.Fatal(err)
	}
	r := Record{}
	for _, o := range FromExport(export, "v") {
		r[keyOf(o.ID())] = true
	}
	const want = `"BzSK3ojTyk4s6iHiFYv8X1fU1vsK2sU/gnNHmrcrlX+5qQfZC/4aXb1yZRkLd1ah1y2Gf79v/lreyNxaYp7tu+NOzR+XbfbA5jpu6TApXWE="`
	if got := string(r.Value()); got != want {
		t.Errorf("the record is %s", got)
	}
}
