package metrics

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// page writes samples in Prometheus's text format. Package expfmt would check and escape the labels of a queue again
// for each of its metrics, so it writes only the metrics of the runtime.
type page struct {
	out  io.Writer
	err  error  // the first error from out
	text []byte // not yet written

	metric    *metric // the current one
	name      string  // its full name
	described bool    // its HELP and TYPE are written, which happens only if it has a sample
}

// pageSize is the number of bytes at which a page is flushed.
const pageSize = 32 << 10

var (
	helpEscaper  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	labelEscaper = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

// write writes a metric with its samples.
func (p *page) write(s *scrape, m *metric) {
	p.metric, p.name, p.described = m, m.fullName(s.registry), false
	m.source.samples(s, p)
	p.flush()
}

func (p *page) flush() {
	if p.err == nil && len(p.text) > 0 {
		_, p.err = p.out.Write(p.text)
	}
	p.text = p.text[:0]
}

// add adds a sample to the current metric.
func (p *page) add(labels labels, value float64) { p.sample("", labels, value) }

// sample adds a line whose name is the metric's with a suffix.
func (p *page) sample(suffix string, labels labels, value float64) {
	text := p.text
	if !p.described {
		p.described = true
		text = fmt.Appendf(text, "# HELP %s %s\n", p.name, helpEscaper.Replace(p.metric.help))
		text = fmt.Appendf(text, "# TYPE %s %s\n", p.name, strings.ToLower(p.metric.kind.String()))
	}
	text = append(append(text, p.name...), suffix...)
	if len(labels) > 0 {
		text = append(append(append(text, '{'), labels...), '}')
	}
	p.text = append(appendValue(append(text, ' '), value), '\n')
	if len(p.text) >= pageSize {
		p.flush()
	}
}

// appendValue formats a value as expfmt does. Most are small integers, which have a faster way.
func appendValue(text []byte, value float64) []byte {
	if math.Abs(value) < 1e6 && value == math.Trunc(value) {
		return strconv.AppendInt(text, int64(value), 10)
	}
	return strconv.AppendFloat(text, value, 'g', -1, 64)
}

// histogram adds the only sample of a histogram. counts are per bucket; the last bucket is unbounded.
func (p *page) histogram(labels labels, counts []uint64, total float64, bound func(i int) float64) {
	format := byte('g')
	if p.metric.space == rabbit { // dashboards select RabbitMQ's buckets by a text such as 1000000
		format = 'f'
	}
	var n uint64
	for i, count := range counts {
		n += count
		upTo := "+Inf"
		if i < len(counts)-1 {
			upTo = strconv.FormatFloat(bound(i), format, -1, 64)
		}
		p.sample("_bucket", slices.Clip(labels).with("le", upTo), float64(n))
	}
	p.sample("_sum", labels, total)
	p.sample("_count", labels, float64(n))
}

// sendAll writes the metrics of a registry, or none if they cannot be gathered.
func (p *page) sendAll(from prometheus.Gatherer) {
	families, err := from.Gather()
	if err != nil {
		return
	}
	for _, f := range families {
		p.send(f)
	}
}

// send writes a metric of the runtime, unless it has no samples.
func (p *page) send(f *dto.MetricFamily) {
	if p.err != nil || len(f.Metric) == 0 {
		return
	}
	_, p.err = expfmt.MetricFamilyToText(p.out, f)
}

// labels is the text between the braces of a sample. Samples may share it.
type labels []byte

// labelled builds labels from alternating names and values.
func labelled(pairs ...string) labels {
	size := 0
	for _, text := range pairs {
		size += len(text) + len(`="`)
	}
	ls := make(labels, 0, size)
	for i := 0; i < len(pairs); i += 2 {
		ls = ls.with(pairs[i], pairs[i+1])
	}
	return ls
}

// with appends a label.
func (ls labels) with(name, value string) labels {
	if len(ls) > 0 {
		ls = append(ls, ',')
	}
	ls = append(append(ls, name...), `="`...)
	return append(append(ls, labelEscaper.Replace(labelText(value))...), '"')
}

// labelText makes a name valid as a label value. Prometheus rejects the whole response if one value is
// not UTF-8. Invalid bytes are written as \xff, so that distinct names stay distinct.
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
