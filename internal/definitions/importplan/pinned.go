package importplan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"amqpd/internal/definitions/document"
)

// Unpin changes the policies in incoming whose ha-mode names nodes that the target lacks, so that they ask for the same
// number of replicas on any nodes. It says what it has changed.
func Unpin(incoming Definitions, target *Target) (notes []string) {
	for _, r := range rulesOf(incoming) {
		if r.Definition["ha-mode"] != "nodes" {
			continue
		}
		list, _ := r.Definition["ha-params"].([]any)
		var named []string
		for _, node := range list {
			if !slices.Contains(named, document.Text(node)) {
				named = append(named, document.Text(node))
			}
		}
		if countIn(target.Nodes, named) >= min(len(named), len(target.Nodes)) {
			continue
		}
		definition := document.TableOf(r.body["definition"])
		definition["ha-mode"], definition["ha-params"] = "exactly", json.Number(strconv.Itoa(len(named)))
		notes = append(notes, fmt.Sprintf("%s gets ha-mode exactly %d, because the target does not have the nodes %q", r, len(named), named))
	}
	return notes
}
