package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/amqpclient"
	"amqpd/internal/config/login"
	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/links/shovel"
	"amqpd/internal/rabbitmq"
)

var shovelRows = []setting{
	{
		key: "static-shovels", kind: "JSON", secret: true,
		changes: atStart,
		doc:     "the shovels that this node runs whatever the definitions say, as an object by name; see amqpd help reference/shovels-and-federation",
		rabbit:  rabbitKeys{keys: "rabbitmq_shovel.shovels"},
		set:     into(func(c *Config) *[]shovel.Static { return &c.Shovels.Static }, shovel.ParseStatic),
	},
	{
		key: "shovel-predeclared", kind: "switch", def: "false",
		changes: atStart,
		doc:     "dynamic shovels wait for their queues instead of declaring them, unless src-predeclared or dest-predeclared says otherwise",
		rabbit:  rabbitKeys{keys: "shovel.topology.predeclared rabbitmq_shovel.topology.predeclared"},
		set:     into(func(c *Config) *bool { return &c.Shovels.Predeclared }, parse.Bool),
	},
	{
		key: "shovel-min-lifetime", kind: "duration", def: "15s",
		changes: atStart,
		doc:     "replaces a shovel's src-delete-after-duration if that is shorter",
		rabbit:  rabbitKeys{keys: "shovel.delete_after_duration_floor rabbitmq_shovel.delete_after_duration_floor", text: rabbitconf.Each(func(n string) string { return n + "s" })},
		set:     into(func(c *Config) *time.Duration { return &c.Shovels.MinLifetime }, parse.Duration(0, 365*24*time.Hour)),
	},
	{
		key: "shovel-http-allow", kind: "list",
		changes: atStart,
		doc:     "the hosts and address ranges to which HTTP shovels may post, each with an optional port, such as 127.0.0.1:8080",
		set: into(func(c *Config) *shovel.AllowList { return &c.Shovels.HTTPAllow }, func(text string) (shovel.AllowList, error) {
			return shovel.ParseAllowList(parse.List(text))
		}),
	},
	{
		key: "parameter-limits", kind: "JSON",
		changes: immediately,
		doc:     "the largest number of parameters in the cluster, by component: `{\"shovel\": 100, \"federation-upstream\": 10}`",
		rabbit:  rabbitKeys{keys: "runtime_parameters.limits.$component", text: parameterLimitsOf},
		set:     into(func(c *Config) *map[string]int { return &c.parameterLimits }, parameterLimits),
	},
}

func parameterLimitsOf(found []rabbitmq.Entry) (string, bool) {
	all := map[string]string{}
	for _, e := range found {
		all[rabbitmq.Parts(e.Key)[2]] = e.Value
	}
	return rabbitconf.JSONText(all), true
}

// parameterLimits parses a JSON object of numbers. A negative one means no limit.
func parameterLimits(text string) (limits map[string]int, err error) {
	given, err := login.ParseOptions(text)
	for component, value := range given {
		n, err := strconv.Atoi(value)
		switch {
		case component != "federation" && !slices.Contains(amqpclient.Components, component):
			return nil, fmt.Errorf("limits %s, which is not one of %s", component, strings.Join(amqpclient.Components, ", "))
		case err != nil:
			return nil, fmt.Errorf("has a limit for %s that is not a number", component)
		case n < 0:
		case limits == nil:
			limits = map[string]int{component: n}
		default:
			limits[component] = n
		}
	}
	return limits, err
}
