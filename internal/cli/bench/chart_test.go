package bench

import (
	"strings"
	"testing"
)

func TestChart_HasTheRatiosOfTheTable(t *testing.T) {
	results := []Result{
		{Published: 3000, ConfirmLatency: &Latency{Median: 100}},
		{Published: 1000, ConfirmLatency: &Latency{Median: 200}},
	}
	for want, s := range map[string]Scenario{"3.0": {Confirm: 1}, "2.0": {Confirm: 1, Rate: 3000}} {
		rows := []Row{{Scenario: s, Results: results}}
		var table, chart strings.Builder
		if err := WriteMarkdown(&table, rows); err != nil {
			t.Fatal(err)
		}
		if err := WriteChart(&chart, rows); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(table.String(), "| "+want+" |") || !strings.Contains(chart.String(), ">"+want+" times<") {
			t.Errorf("both should have the ratio %s:\n%s\n%s", want, &table, &chart)
		}
	}
}
