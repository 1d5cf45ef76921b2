package exchange

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"amqpd/amqp"
)

// The arguments of x-consistent-hash.
const (
	argHashHeader   = "hash-header"
	argHashProperty = "hash-property"
)

// maxWeight is the maximum weight. Larger binding keys are clamped to it.
const maxWeight = math.MaxInt32

// consistentHash spreads keys over destinations in proportion to the weights in their
// binding keys (amqp-behaviour §3.5).
//
// It uses rendezvous hashing: each destination scores a key with a hash of the key and its own
// name, and the highest score wins. The result depends only on the set of bindings, so all nodes
// agree, even after a restart or an import. Adding or removing a destination moves only the keys
// that it gains or loses. Routing costs one integer hash per destination and one logarithm per
// distinct weight.
//
// A destination that is bound several times counts once, with its lowest weight.
type consistentHash struct {
	hash    func(m *Message, keys [][]byte) uint64
	groups  []weightGroup             // non-empty groups, by ascending weight
	weights map[*destination][]uint64 // weights of each destination's bindings, ascending
}

// weightGroup holds the destinations that have the same weight.
type weightGroup struct {
	weight  uint64
	members []member
}

// member is a destination with the hash of its kind and name.
type member struct {
	seed uint64
	dest *destination
}

func newConsistentHash(x Exchange, _ env) matcher {
	return &consistentHash{hash: hashOn(x.Arguments), weights: map[*destination][]uint64{}}
}

func (c *consistentHash) add(b *bound) {
	weights := append(slices.Clone(c.weights[b.dest]), weightOf(b.key))
	slices.Sort(weights)
	c.reweigh(b.dest, weights)
}

func (c *consistentHash) remove(b *bound) {
	weights := slices.Clone(c.weights[b.dest])
	at := slices.Index(weights, weightOf(b.key))
	c.reweigh(b.dest, slices.Delete(weights, at, at+1))
}

// reweigh moves d to the group for weights[0], or removes d if weights is empty.
func (c *consistentHash) reweigh(d *destination, weights []uint64) {
	if old := c.weights[d]; len(old) > 0 {
		i, _ := c.group(old[0])
		g := &c.groups[i]
		if g.members = slices.DeleteFunc(g.members, func(m member) bool { return m.dest == d }); len(g.members) == 0 {
			c.groups = slices.Delete(c.groups, i, i+1)
		}
	}
	if len(weights) == 0 {
		delete(c.weights, d)
		return
	}
	c.weights[d] = weights
	i, found := c.group(weights[0])
	if !found {
		c.groups = slices.Insert(c.groups, i, weightGroup{weight: weights[0]})
	}
	seed := hashKeys([][]byte{{byte(d.kind)}, []byte(d.name)})
	c.groups[i].members = append(c.groups[i].members, member{seed, d})
}

// group returns the index of a weight's group, or the index at which to insert it.
func (c *consistentHash) group(weight uint64) (i int, found bool) {
	return slices.BinarySearchFunc(c.groups, weight, func(g weightGroup, weight uint64) int { return cmp.Compare(g.weight, weight) })
}

func (c *consistentHash) match(m *Message, keys [][]byte, res *Result) {
	if len(c.groups) == 0 {
		return
	}
	key := c.hash(m, keys)
	var winner *destination
	best := math.Inf(-1)
	for i := range c.groups {
		g := &c.groups[i]
		dest, hash := g.highest(key)
		// ln(u)/weight with u uniform in (0, 1] is highest with a probability
		// that is proportional to the weight.
		if score := math.Log(float64(hash>>11+1)/(1<<53)) / float64(g.weight); score > best {
			winner, best = dest, score
		}
	}
	res.add(winner)
}

// highest returns the member whose hash of key is highest, and that hash.
func (g *weightGroup) highest(key uint64) (*destination, uint64) {
	at, best := 0, uint64(0)
	for i := range g.members {
		if hash := mix(key ^ g.members[i].seed); hash > best {
			at, best = i, hash
		}
	}
	return g.members[at].dest, best
}

// weightOf parses a binding key that checkWeight has accepted.
func weightOf(key string) uint64 {
	digits := strings.TrimPrefix(key, "+")
	weight, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || weight > maxWeight {
		return maxWeight
	}
	return weight
}

// checkWeight accepts binding keys that are decimal integers above 0.
func checkWeight(_ Exchange, b Binding) string {
	digits := b.Key
	if digits != "" && (digits[0] == '+' || digits[0] == '-') {
		digits = digits[1:]
	}
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return "The binding key must be an integer: " + amqp.LongStr(b.Key).Term()
	}
	if b.Key[0] == '-' || strings.Trim(digits, "0") == "" {
		return "The binding key must be greater than 0"
	}
	return ""
}

// hashProperties maps each value of hash-property to its hash function. A missing property hashes like
// an empty one.
var hashProperties = map[string]func(m *Message) uint64{
	"message_id":     func(m *Message) uint64 { return hashKey(m.MessageID) },
	"correlation_id": func(m *Message) uint64 { return hashKey(m.CorrelationID) },
	"timestamp": func(m *Message) uint64 {
		if !m.HasTimestamp {
			return hashKey(nil)
		}
		var digits [20]byte
		return hashKey(strconv.AppendUint(digits[:0], m.Timestamp, 10))
	},
}

// hashOn returns the hash function that the exchange's arguments select: a header, a property, or by
// default the routing key. All messages that lack the header get the same hash.
func hashOn(args amqp.Table) func(m *Message, keys [][]byte) uint64 {
	if v, ok := args.Get(argHashHeader); ok {
		header, _ := v.Str()
		return func(m *Message, _ [][]byte) uint64 {
			value, _ := amqp.Lookup(m.Headers, header)
			if value.Kind == amqp.KindLongAlias {
				value.Kind = amqp.KindLong
			}
			return mix(hashBytes((fnvOffset^uint64(value.Kind))*fnvPrime, value.Data))
		}
	}
	if v, ok := args.Get(argHashProperty); ok {
		property, _ := v.Str()
		hash := hashProperties[property]
		return func(m *Message, _ [][]byte) uint64 { return hash(m) }
	}
	return func(_ *Message, keys [][]byte) uint64 { return hashKey(keys[0]) }
}

// checkHashArguments allows at most one of hash-header and hash-property. A value that is not a long
// string gets 541, because RabbitMQ crashes on it.
func checkHashArguments(args amqp.Table) *amqp.Error {
	_, hasHeader := args.Get(argHashHeader)
	property, hasProperty := args.Get(argHashProperty)
	for _, name := range [...]string{argHashHeader, argHashProperty} {
		if v, ok := args.Get(name); ok && v.Kind() != amqp.KindLongStr {
			return amqp.InternalError()
		}
	}
	if hasHeader && hasProperty {
		return errArgument("hash-header and hash-property are mutually exclusive")
	}
	if hasProperty {
		name, _ := property.Str()
		if hashProperties[name] == nil {
			return errArgument("Unsupported property: %s", name)
		}
	}
	return nil
}
