package exchange

// random routes each message to one randomly chosen binding and ignores keys (amqp-behaviour §3.5). A
// destination that is bound twice is chosen twice as often.
type random struct {
	sorted
	pick func(n uint64) uint64
}

func newRandom(_ Exchange, env env) matcher { return &random{pick: env.pick} }

func (r *random) match(_ *Message, _ [][]byte, res *Result) {
	if n := uint64(len(r.sorted)); n > 0 {
		res.add(r.sorted[r.pick(n)].dest)
	}
}
