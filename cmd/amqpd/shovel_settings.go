package main

import "amqpd/shovel"

var shovelRows = []setting{
	{
		key: "static-shovels", kind: "JSON", secret: true,
		changes: atStart,
		doc:     "the shovels that this node runs whatever the definitions say, as an object by name; see docs/links.md",
		rabbit:  rabbitKeys{keys: "rabbitmq_shovel.shovels"},
		set:     into(func(c *config) *[]shovel.Static { return &c.shovels.Static }, shovel.ParseStatic),
	},
	{
		key: "shovel-predeclared", kind: "switch", def: "false",
		changes: atStart,
		doc:     "dynamic shovels wait for their queues instead of declaring them, unless src-predeclared or dest-predeclared says otherwise",
		rabbit:  rabbitKeys{keys: "shovel.topology.predeclared rabbitmq_shovel.topology.predeclared"},
		set:     into(func(c *config) *bool { return &c.shovels.Predeclared }, yesOrNo),
	},
}
