package mgmt

import (
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/timeseries"
)

// superStream is one row of the list of super streams, an amqpd extension.
type superStream struct {
	vhost, name string
	partitions  []*partition
}

type partition struct {
	queueRow
	keys []string
}

var partitionShape = jsonshape.Of[*partition]{
	{"name", func(p *partition) value { return str(p.def.Name) }},
	{"binding_keys", func(p *partition) value { return strs(p.keys) }},
	{"leader", func(p *partition) value { return str(p.node()) }},
	{"messages", func(p *partition) value { return integer(p.now().Messages()) }},
}

var superStreamShape = jsonshape.Of[*superStream]{
	{"name", func(s *superStream) value { return str(s.name) }},
	{"vhost", func(s *superStream) value { return str(s.vhost) }},
	{"messages", func(s *superStream) value {
		sum := 0
		for _, p := range s.partitions {
			sum += p.now().Messages()
		}
		return integer(sum)
	}},
	{"partitions", func(s *superStream) value {
		all := make([]value, len(s.partitions))
		for i, p := range s.partitions {
			all[i] = partitionShape.Bind(p)
		}
		return list(all...)
	}},
}

func (c *call) superStream(s *broker.SuperStream, shared *queueContext) *superStream {
	keys := map[string][]string{}
	for b := range c.view().BindingsFrom(s.Vhost, s.Name) {
		if b.DestinationType == "queue" {
			keys[b.Destination] = append(keys[b.Destination], b.Key)
		}
	}
	row := &superStream{vhost: s.Vhost, name: s.Name}
	for _, name := range s.Partitions {
		if def, exists := c.view().Queue(s.Vhost, name); exists {
			row.partitions = append(row.partitions, &partition{queueRow{def: def, shared: shared}, keys[name]})
		}
	}
	return row
}

// getSuperStreams handles GET /api/stream/super-streams and /api/stream/super-streams/{vhost}.
func getSuperStreams(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	shared := c.queueContext(timeseries.Windows{}, 0)
	var rows []*superStream
	for _, v := range vhosts {
		for _, s := range c.s.broker.SuperStreams(v.Name) {
			rows = append(rows, c.superStream(&s, shared))
		}
	}
	return items(c, superStreamShape, rows)
}

// getSuperStream handles GET /api/stream/super-streams/{vhost}/{name}.
func getSuperStream(c *call) error {
	all := c.s.broker.SuperStreams(c.path("vhost"))
	i := slices.IndexFunc(all, func(s broker.SuperStream) bool { return s.Name == c.path("name") })
	if i < 0 {
		return notFound()
	}
	return single(c, superStreamShape, c.superStream(&all[i], c.queueContext(timeseries.Windows{}, 0)))
}

// putSuperStream handles PUT /api/stream/super-streams/{vhost}/{name}.
func putSuperStream(c *call) error {
	a, b, err := c.agentAndBody()
	if err != nil {
		return err
	}
	keys, err := b.partitionKeys()
	if err != nil {
		return err
	}
	args, err := b.table("arguments")
	if err != nil {
		return err
	}
	return c.done(a.CreateSuperStream(c.path("name"), keys, args))
}

// partitionKeys returns the binding key of each partition that a body asks for.
func (b body) partitionKeys() (keys []string, err error) {
	switch {
	case b.has("partitions") && b.has("binding-keys"):
		return nil, badRequest("Specify partitions or binding keys, not both")
	case b.has("binding-keys"):
		text, err := b.text("binding-keys", "")
		for key := range strings.SplitSeq(text, ",") {
			keys = append(keys, strings.TrimSpace(key))
		}
		if err == nil && slices.Contains(keys, "") {
			err = badRequest("A binding key must not be empty")
		}
		return keys, err
	case !b.has("partitions"):
		return nil, badRequest("Must specify partitions or binding keys")
	}
	switch n, err := b.integer("partitions", 0); {
	case err != nil:
		return nil, badRequest("The partitions must be a number")
	case n <= 0:
		return nil, badRequest("The partition number must be greater than 0")
	case n > broker.MaxPartitions:
		return nil, badRequest("The partition number must be at most %d", broker.MaxPartitions)
	default:
		for i := range int(n) {
			keys = append(keys, strconv.Itoa(i))
		}
		return keys, nil
	}
}

// deleteSuperStream handles DELETE /api/stream/super-streams/{vhost}/{name}, an amqpd extension.
func deleteSuperStream(c *call) error {
	a, err := c.agent()
	if err != nil {
		return err
	}
	return c.done(a.DeleteSuperStream(c.path("name")))
}
