package exchange

// modulusHash routes to one binding, chosen by the hash of the routing keys modulo the number of
// bindings. The same keys reach the same destination until the bindings change (amqp-behaviour §3.5).
type modulusHash struct{ sorted }

func newModulusHash(Exchange, env) matcher { return &modulusHash{} }

func (h *modulusHash) match(_ *Message, keys [][]byte, res *Result) {
	if n := uint64(len(h.sorted)); n > 0 {
		res.add(h.sorted[hashKeys(keys)%n].dest)
	}
}
