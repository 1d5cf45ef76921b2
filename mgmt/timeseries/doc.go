// Package timeseries samples the metrics of a cluster over time, for the rates and charts
// of the management API.
//
//	Sampler: one sample per Interval ─► series, in memory        sampler.go, series.go, track.go
//	                                      ├─ Reader ─► Measurement   reader.go, measurement.go
//	                                      └─ Archive ─► kv.DB        archive.go
//	                                           └─ week ─► kv.DB      week.go, week_reader.go
//
// Terms:
//
//	metric       a sampled number, such as the ready messages of a queue (metric.go)
//	reading      a metric's current value (readings.go)
//	series       all metrics of one object, with their history
//	span         one resolution and how long it is kept (retention.go)
//	track        one metric's history in one span
//	week         the span of eight days, which is only on disk (week.go)
//	summary      one metric's change in one step of the week, and its peak in each minute (peaks.go, week_format.go)
//	peak         the highest value, or the highest rate between two samples; a queue also knows its own (between.go)
//	window       the samples that a request asks for (window.go)
//	measurement  a metric's value, rate and samples, ready to be written as JSON
//	gap          a period without samples, while the node was down (gaps.go) or a queue's leader was (failovers.go)
//
// Only changes are stored, so idle objects cost almost nothing. The package knows nothing
// about HTTP.
package timeseries
