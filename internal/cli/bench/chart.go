package bench

import (
	"fmt"
	"html"
	"io"
	"math"
	"strings"
)

// The chart's layout, in pixels.
const (
	chartWidth = 760
	plotLeft   = 190
	plotRight  = 650
	plotTop    = 84
	rowHeight  = 24
)

// chartStyle gives the chart a background of its own, so that it is readable on any page. The two brokers differ in
// shape as well as in colour.
const chartStyle = `<style>
text { font: 13px system-ui, sans-serif; fill: #1f2328 } rect { fill: #fff } line { stroke: #d1d9e0 }
.b0 { fill: #0969da } .b1 { fill: #bc4c00 } .gap { stroke: #818b98 }
@media (prefers-color-scheme: dark) {
text { fill: #f0f6fc } rect { fill: #0d1117 } line { stroke: #3d444d } .b0 { fill: #58a6ff } .b1 { fill: #f0883e }
}
</style>
`

// chartMarks are a circle and a diamond around the current point.
var chartMarks = [...]string{"m-5 0a5 5 0 1 0 10 0a5 5 0 1 0-10 0", "m-6 0l6-6 6 6-6 6z"}

// WriteChart draws the rates of the rows as SVG, on a logarithmic axis. At least one row must be given.
func WriteChart(w io.Writer, rows []Row) error {
	low, high := math.Inf(1), 0.0 // the ends of the axis, as powers of ten
	var description strings.Builder
	for i := range rows {
		for k := range rows[i].Results {
			rate := rows[i].plotted(k)
			low, high = min(low, math.Floor(math.Log10(rate))), max(high, math.Floor(math.Log10(rate))+1)
			fmt.Fprintf(&description, "%s on %s: %s. ", rows[i].Scenario.Name, rows[i].Results[k].Broker, Count(rate))
		}
	}
	xOf := func(rate float64) float64 { return plotLeft + (math.Log10(rate)-low)/(high-low)*(plotRight-plotLeft) }
	var svg strings.Builder
	text := func(x, y float64, anchor, s string) {
		fmt.Fprintf(&svg, "<text x=\"%.0f\" y=\"%.0f\" text-anchor=%q>%s</text>\n", x, y+4, anchor, html.EscapeString(s))
	}
	mark := func(broker int, x, y float64) {
		fmt.Fprintf(&svg, "<path class=\"b%d\" d=\"M%.0f %.0f%s\"/>\n", broker, x, y, chartMarks[broker])
	}
	const title = "Messages per second, on a logarithmic scale"
	bottom := float64(plotTop + len(rows)*rowHeight)
	fmt.Fprintf(&svg, "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%d\" viewBox=\"0 0 %[1]d %.0f\" role=\"img\">\n<title>%s</title>\n<desc>%s</desc>\n",
		chartWidth, bottom+24, title, html.EscapeString(description.String()))
	fmt.Fprintf(&svg, "%s<rect width=\"100%%\" height=\"100%%\" rx=\"6\"/>\n<text x=\"16\" y=\"26\" style=\"font-size: 16px; font-weight: 600\">%s</text>\n", chartStyle, title)
	for k := range rows[0].Results {
		mark(k, float64(plotLeft+200*k), 52)
		text(float64(plotLeft+200*k+12), 52, "start", rows[0].Results[k].Broker)
	}
	for power := low; power <= high; power++ {
		rate := math.Pow(10, power)
		fmt.Fprintf(&svg, "<line x1=\"%.0f\" x2=\"%.0[1]f\" y1=\"%d\" y2=\"%.0f\"/>\n", xOf(rate), plotTop-12, bottom-8)
		text(xOf(rate), bottom+4, "middle", Count(rate))
	}
	for i := range rows {
		r, y := &rows[i], float64(plotTop+i*rowHeight)
		text(plotLeft-16, y, "end", r.Scenario.Name)
		if q := r.ratios(); q != nil {
			fmt.Fprintf(&svg, "<line class=\"gap\" x1=\"%.0f\" x2=\"%.0f\" y1=\"%.0f\" y2=\"%.0[3]f\"/>\n", xOf(r.plotted(0)), xOf(r.plotted(1)), y)
			text(chartWidth-16, y, "end", times(q.main(&r.Scenario))+" times")
		}
		for k := range r.Results {
			mark(k, xOf(r.plotted(k)), y)
		}
	}
	_, err := io.WriteString(w, svg.String()+"</svg>\n")
	return err
}

// plotted returns the rate of result k, or 1 if it is less, because the axis has no zero.
func (r *Row) plotted(k int) float64 { return max(r.Results[k].rate(&r.Scenario), 1) }
