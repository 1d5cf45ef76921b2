package main

import (
	"encoding/json"
	"errors"
	"strings"

	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/rabbitmq"
)

// tagRows are the labels by which tools tell clusters and nodes apart.
var tagRows = []setting{
	{
		key: "cluster-tags", kind: "text",
		changes: atStart,
		doc:     "labels of the cluster for GET /api/overview, in JSON: `{\"region\":\"eu\"}`; stored at each start as the global parameter cluster_tags; empty keeps the current ones",
		rabbit:  rabbitKeys{keys: "cluster_tags.$tag", text: tagsOf},
		set:     into(func(c *config) *map[string]string { return &c.clusterTags }, tags),
	},
	{
		key: "node-tags", kind: "text",
		changes: atStart,
		doc:     "labels of this node for GET /api/overview, in JSON: `{\"zone\":\"a\"}`",
		rabbit:  rabbitKeys{keys: "node_tags.$tag", text: tagsOf},
		set:     into(func(c *config) *map[string]string { return &c.nodeTags }, tags),
	},
}

// tagsOf turns keys of the form group.NAME into a JSON object.
func tagsOf(found []rabbitmq.Entry) (string, bool) {
	all := map[string]string{}
	for _, e := range found {
		_, name, _ := strings.Cut(e.Key, ".")
		all[rabbitmq.Unescape(name)] = e.Value
	}
	return jsonText(all), true
}

// tags parses a JSON object of strings. It returns nil for an empty text.
func tags(text string) (all map[string]string, err error) {
	if text != "" && json.Unmarshal([]byte(text), &all) != nil {
		return nil, errors.New(`is not a JSON object of strings, such as {"region":"eu"}`)
	}
	return all, nil
}

// storeClusterTags applies the cluster-tags setting.
func storeClusterTags(b *broker.Broker, tags map[string]string) error {
	text := jsonText(tags)
	if old, set := b.Definitions().GlobalParameter(meta.ClusterTags); tags == nil || set && string(old.Value) == text {
		return nil
	}
	return b.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.ClusterTags, Value: []byte(text)}})
}
