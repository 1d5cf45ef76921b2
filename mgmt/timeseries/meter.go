package timeseries

import (
	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
)

// ConnectionRates implements nodes.Meter.
func (s *Sampler) ConnectionRates(v *broker.ConnectionView) nodes.Rates {
	var buffer [2]Reading
	return s.ratesOf(&s.connections, v.Name, connectionReadings(buffer[:0], v))
}

// ChannelRates implements nodes.Meter.
func (s *Sampler) ChannelRates(v *broker.ChannelView) nodes.Rates {
	var buffer [len(broker.Counters{})]Reading
	readings := append(counterReadings(buffer[:0], &v.Stats), Reading{Metric(broker.DeliverGet), int64(v.Stats[broker.DeliverGet])})
	return s.ratesOf(&s.channels, v.Name, readings)
}

// ratesOf returns the rates of a client of this node that are not 0. It allocates nothing for an idle client.
func (s *Sampler) ratesOf(b *seriesMap[string], name string, readings []Reading) (rates nodes.Rates) {
	now := s.clock()
	s.mu.RLock()
	defer s.mu.RUnlock()
	sampled := b.find(name)
	for _, r := range readings {
		m := sampled.measure(retainBasic, r.metric, r.value, nil, now)
		if m.Rate == 0 {
			continue
		}
		if rates == nil {
			rates = nodes.Rates{}
		}
		rates[metricTable[r.metric].key] = m.Rate
	}
	return rates
}
