package metrics

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// page is the samples of one metric on their way out. Its memory is used again
// for the next metric, so that an answer with 20 samples for each of 20,000
// queues holds 20,000 samples at a time.
type page struct {
	out    io.Writer
	err    error // the first of out
	family dto.MetricFamily
	cells  []*cell
	used   int
}

// cell is one sample with its value, whatever its kind.
type cell struct {
	metric  dto.Metric
	counter dto.Counter
	gauge   dto.Gauge
	untyped dto.Untyped
	value   float64
}

// cellBlock is how many cells are made at a time.
const cellBlock = 256

// next gives an unused cell.
func (p *page) next() *cell {
	if p.used == len(p.cells) {
		block := make([]cell, cellBlock)
		for i := range block {
			c := &block[i]
			c.counter.Value, c.gauge.Value, c.untyped.Value = &c.value, &c.value, &c.value
			p.cells = append(p.cells, c)
		}
	}
	c := p.cells[p.used]
	p.used++
	return c
}

// add gives a sample to the metric that is being written. Labels may be shared
// between samples.
func (p *page) add(labels labels, value float64) {
	c := p.next()
	c.value = value
	c.metric.Label, c.metric.Counter, c.metric.Gauge, c.metric.Untyped = labels, nil, nil, nil
	switch p.family.GetType() {
	case counter:
		c.metric.Counter = &c.counter
	case gauge:
		c.metric.Gauge = &c.gauge
	default:
		c.metric.Untyped = &c.untyped
	}
	p.family.Metric = append(p.family.Metric, &c.metric)
}

// histogram gives the only sample of a histogram. counts are those of its buckets, the last of which
// has no bound.
func (p *page) histogram(counts []uint64, total float64, bound func(i int) float64) {
	h := &dto.Histogram{SampleSum: &total}
	var n uint64
	for i, count := range counts {
		n += count
		if i < len(counts)-1 {
			upTo, below := bound(i), n
			h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: &upTo, CumulativeCount: &below})
		}
	}
	h.SampleCount = &n
	p.family.Metric = append(p.family.Metric, &dto.Metric{Histogram: h})
}

// write sends a metric with the samples that its source gives.
func (p *page) write(s *scrape, m *metric) {
	name, help, kind := m.fullName(s.registry), m.help, m.kind
	p.used = 0
	p.family.Name, p.family.Help, p.family.Type = &name, &help, &kind
	p.family.Metric = p.family.Metric[:0]
	m.source.samples(s, p)
	p.send(&p.family)
}

// send writes a metric; one without samples is left out.
func (p *page) send(f *dto.MetricFamily) {
	if p.err != nil || len(f.Metric) == 0 {
		return
	}
	_, p.err = expfmt.MetricFamilyToText(p.out, f)
}

// labels are the names and values that tell samples of a metric apart.
type labels []*dto.LabelPair

// labelled makes labels of names and values in turn.
func labelled(pairs ...string) labels {
	ls := make(labels, 0, len(pairs)/2)
	block := make([]dto.LabelPair, len(pairs)/2)
	for i := range block {
		pairs[2*i+1] = labelText(pairs[2*i+1])
		block[i].Name, block[i].Value = &pairs[2*i], &pairs[2*i+1]
		ls = append(ls, &block[i])
	}
	return ls
}

// labelText is a name as a label can hold it: one value that is not UTF-8, and
// Prometheus takes nothing of the whole answer. Bytes that are no text are written as
// \xff, so that two such names stay two.
func labelText(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	var b strings.Builder
	for i := 0; i < len(name); {
		r, size := utf8.DecodeRuneInString(name[i:])
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&b, `\x%02x`, name[i])
		} else {
			b.WriteString(name[i : i+size])
		}
		i += size
	}
	return b.String()
}
