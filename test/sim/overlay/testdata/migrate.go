package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/definitions/importplan"
)

// SimImport takes the steps with which migrate imports definitions, but needs no source broker. refused means that the
// plan would discard something.
func SimImport(url string, text []byte) (refused bool, err error) {
	var definitions object
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&definitions)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	n, err := nodeclient.Remote(ctx, url)
	if err != nil {
		return false, err
	}
	defer n.Close()
	target, err := importer.ReadTarget(ctx, n)
	if err != nil {
		return false, err
	}
	p := importplan.Make(target, definitions, importplan.Options{})
	if len(p.Discards) > 0 {
		return true, nil
	}
	return false, (&migration{target: n}).importDefinitions(ctx, p)
}
