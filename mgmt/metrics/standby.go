package metrics

import "amqpd/internal/api/standbyreport"

// ofStandbys returns a source with one sample for each standby that has reported. A cluster without a standby has no samples,
// so no alert fires there.
func ofStandbys(value func(*standbyreport.Record) float64) several {
	return func(s *scrape, out *page) {
		for _, record := range standbyreport.Records(s.broker.Definitions()) {
			out.add(labelled("standby", record.Name, "id", record.ID), value(&record))
		}
	}
}

func standbyPoint(r *standbyreport.Record) float64    { return float64(r.PointTime()) / 1000 }
func standbyInterval(r *standbyreport.Record) float64 { return float64(r.Interval) / 1000 }
func standbyLacking(r *standbyreport.Record) float64  { return float64(r.Lacking) }
func standbyFailing(r *standbyreport.Record) float64  { return truth(r.Error != "") }
