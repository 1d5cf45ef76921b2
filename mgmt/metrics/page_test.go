package metrics

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// One name that is not UTF-8 would make Prometheus reject the whole response. Two such names stay two
// samples.
func TestPage_NamesOfAnyBytes(t *testing.T) {
	names := []string{"plain", "é", "a\"b\\c\n", "\x00", "\xff", "\xfe", "a\xc3", "\xed\xa0\x80"}
	var text bytes.Buffer
	out := &page{out: &text}
	m := metric{space: rabbit, name: "queue_messages", kind: gauge, help: "h", source: several(func(_ *scrape, out *page) {
		for i, name := range names {
			out.add(labelled("queue", name), float64(i))
		}
	})}
	out.write(&scrape{registry: perObject}, &m)
	if !utf8.Valid(text.Bytes()) {
		t.Fatalf("no text: %q", text.Bytes())
	}
	p := expfmt.NewTextParser(model.UTF8Validation)
	all, err := p.TextToMetricFamilies(&text)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]*dto.Metric{}
	for _, s := range all["rabbitmq_queue_messages"].GetMetric() {
		seen[s.GetLabel()[0].GetValue()] = s
	}
	if len(seen) != len(names) || seen["é"].GetGauge().GetValue() != 1 || seen[`\xff`].GetGauge().GetValue() != 4 {
		t.Errorf("%d of %d names: %v", len(seen), len(names), seen)
	}
}

func TestPage_WritesWhatExpfmtWould(t *testing.T) {
	for kind, samples := range map[dto.MetricType]several{
		gauge: func(_ *scrape, out *page) {
			out.add(nil, math.Inf(1))
			r := rand.New(rand.NewPCG(1, 0))
			for range 2000 {
				out.add(labelled("a", string(rune(r.IntN(200))), "b", ""), float64(r.IntN(200)-100)*math.Pow10(r.IntN(30)-10))
			}
		},
		dto.MetricType_HISTOGRAM: func(_ *scrape, out *page) {
			out.histogram(labelled("a", "b"), []uint64{1, 0, 3}, 4.5, func(i int) float64 { return math.Pow10(12*i - 5) })
		},
	} {
		var got, want bytes.Buffer
		(&page{out: &got}).write(new(scrape), &metric{space: ours, name: "m", kind: kind, help: "a\\b\n\"c\"", source: samples})
		p := expfmt.NewTextParser(model.UTF8Validation)
		all, err := p.TextToMetricFamilies(bytes.NewReader(got.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		_, err = expfmt.MetricFamilyToText(&want, all["amqpd_m"])
		if err != nil || got.String() != want.String() {
			t.Errorf("%v: got %.500s, want %.500s", err, &got, &want)
		}
	}
}
