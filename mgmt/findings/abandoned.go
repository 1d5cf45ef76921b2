package findings

import "amqpd/internal/api"

const minAbandoned = 100 // queues

// ofAbandoned sums up the findings about many unread queues with generated names, and marks those as consequences.
func ofAbandoned(all []Finding) (list []Finding) {
	families := map[Key][]*Finding{}
	for i := range all {
		f := &all[i]
		if !f.mayBeAbandoned {
			continue
		}
		prefix, generated := api.CutQueueID(f.Name)
		if generated {
			key := Key{Kind: kindAbandoned, Vhost: f.Vhost, Name: prefix + "*"}
			families[key] = append(families[key], f)
		}
	}
	for key, members := range families {
		if len(members) < minAbandoned {
			continue
		}
		messages := 0
		for _, f := range members {
			f.Consequence = true
			messages += f.Messages
		}
		list = append(list, Finding{
			Key: key, Severity: Warning,
			Summary: plural(len(members), "queue") + " with generated names have " + plural(messages, "message") + " and no consumers",
			Advice: "Each takes memory. If an application declares them and never deletes them, make them exclusive, " +
				"or declare them with the argument x-expires.",
		})
	}
	return list
}
