package cli_test

import (
	"net/http"
	"testing"
)

func TestImport_KeepsTheIdentityOfAClusterInUse(t *testing.T) {
	n := startNode(t)
	identityAfter := func(query, id string) string {
		file := object{"global_parameters": []object{{"name": "internal_cluster_id", "value": id}}}
		n.api(http.MethodPost, "/api/definitions"+query, file, nil)
		var parameter struct{ Value string }
		n.api(http.MethodGet, "/api/global-parameters/internal_cluster_id", nil, &parameter)
		return parameter.Value
	}
	contains(t, identityAfter("", "first"), "first")
	n.ok("queue", "declare", "orders")
	contains(t, identityAfter("", "staging"), "first")
	contains(t, identityAfter("?server_named=true", "restored"), "restored")
	contains(t, identityAfter("?identity=true", "migrated"), "migrated")

	var preview struct{ Notes []struct{ Text string } }
	file := object{"global_parameters": []object{{"name": "cluster_name", "value": "staging"}}}
	n.api(http.MethodPost, "/api/preview/definitions", file, &preview)
	if len(preview.Notes) != 1 {
		t.Fatalf("the notes are %v, want one about the name", preview.Notes)
	}
	contains(t, preview.Notes[0].Text, "renames the cluster", "staging")
}
