package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/definitions/importplan"
)

// importSingly carries out a plan on a RabbitMQ, one object at a time. RabbitMQ stops halfway through an import that it
// refuses, and skips some objects without an error. Those that it lacks in the end are named, and tried again by the next run.
func (m *migration) importSingly(ctx context.Context, p *importplan.Plan) error {
	last, err := importer.ReadRecord(ctx, m.target)
	if err != nil {
		return err
	}
	var sent, missing []importplan.Change
	for _, change := range p.Changes() {
		err = m.target.Do(ctx, http.MethodPost, importRoute, change.Definitions, nil)
		refusal := (*nodeclient.Error)(nil)
		switch {
		case err == nil:
			sent = append(sent, change)
		case errors.As(err, &refusal) && refusal.Status != http.StatusUnauthorized:
			p.Withdraw(change, last)
			m.staying = append(m.staying, fmt.Sprintf("%s: the target refuses it: %s", change.Name, readable(refusal.Reason)))
		default:
			return fmt.Errorf("the target: %w", err)
		}
	}
	err = poll(ctx, placementTimeout, func() (bool, error) {
		var now importplan.Definitions
		err := m.target.Do(ctx, http.MethodGet, "/api/definitions", nil, &now)
		missing = importplan.Missing(sent, now)
		return len(missing) == 0, err
	})
	if err != nil {
		return fmt.Errorf("the target: %w", err)
	}
	for _, change := range missing {
		p.Withdraw(change, last)
		m.staying = append(m.staying, change.Name+": the target has accepted it, but does not list it; see the target's log")
	}
	return importer.WriteRecord(ctx, m.target, p)
}

// recordOnSource adds the objects that RabbitMQ now shares with amqpd to amqpd's record. Otherwise the next migration from
// RabbitMQ would take them for new, and undo what has been changed or deleted on amqpd since.
func (m *migration) recordOnSource(ctx context.Context, p *importplan.Plan) error {
	record, err := importer.ReadRecord(ctx, m.source)
	if err == nil {
		maps.Copy(record, p.Shared())
		err = importer.WriteRecord(ctx, m.source, &importplan.Plan{Record: record})
	}
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	return nil
}

// winnersFirst sorts policies by falling priority. While they are imported one at a time, a queue then never has a
// policy, and its limits, that a later one displaces.
func winnersFirst(definitions object) {
	priority := func(item any) int64 {
		body, _ := item.(map[string]any)
		value, isParameter := body["value"].(map[string]any)
		if isParameter {
			body = value
		}
		n, _ := json.Number(importer.Text(body["priority"])).Int64()
		return n
	}
	for _, section := range []string{"policies", "parameters"} {
		items, _ := definitions[section].([]any)
		slices.SortStableFunc(items, func(a, b any) int { return cmp.Compare(priority(b), priority(a)) })
	}
}

// characterCodes matches a text that RabbitMQ 3 has written as a list of numbers.
var characterCodes = regexp.MustCompile(`[\[{]\d+(, ?\d+){3,}[]}]`)

// readable turns RabbitMQ's reason for a refusal into one line of text.
func readable(reason string) string {
	reason = characterCodes.ReplaceAllStringFunc(reason, func(list string) string {
		var codes []rune
		_ = json.Unmarshal([]byte("["+list[1:len(list)-1]+"]"), &codes) // a number that is too large ends the text
		return string(codes)
	})
	return strings.Join(strings.Fields(html.UnescapeString(reason)), " ")
}
