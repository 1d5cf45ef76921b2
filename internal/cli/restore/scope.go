package restore

import (
	"cmp"
	"slices"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
)

// object is a JSON object.
type object = map[string]any

// queueKey names a queue or a stream.
type queueKey struct{ vhost, name string }

func (k queueKey) String() string { return statekinds.Queue.Named(k.vhost, k.name).String() }

func (k queueKey) asStream() string { return statekinds.Stream.Named(k.vhost, k.name).String() }

// restoresDefinitions reports whether all definitions of the archive or of one virtual host come back, rather than single queues.
func (o *Options) restoresDefinitions() bool { return len(o.Queues) == 0 }

// queueVhost returns the virtual host in which Options.Queues are.
func (o *Options) queueVhost() string { return cmp.Or(o.Vhost, "/") }

// isWanted reports whether Options.Queues names a queue.
func (o *Options) isWanted(vhost, queue string) bool {
	return vhost == o.queueVhost() && slices.Contains(o.Queues, queue)
}

// Includes reports whether the messages of a source are restored.
func (o *Options) Includes(s archive.Source) bool {
	if o.restoresDefinitions() {
		return o.Vhost == "" || s.Vhost == o.Vhost
	}
	return !s.Exchange && !s.InTable() && o.isWanted(s.Vhost, s.Name)
}

// chooseSources reduces the manifest to the sources that are restored, and returns the number of their messages.
func (x *restoration) chooseSources(checked *archive.Reader) (messages int64) {
	x.manifest = checked.Manifest
	x.manifest.Sources = nil
	x.chosen = map[int]int{}
	for i, s := range checked.Manifest.Sources {
		if x.Includes(s) {
			x.chosen[i] = len(x.manifest.Sources)
			x.manifest.Sources = append(x.manifest.Sources, s)
			x.bytes = append(x.bytes, checked.Bytes[i])
			x.largest = max(x.largest, checked.Largest[i])
			messages += s.Messages - checked.Unreadable[i] - checked.Expired[i]
		}
	}
	return messages
}

// chooseDefinitions decodes the archive's definitions. For the restore of one virtual host, it reduces the definitions and
// the positions of shovels to that virtual host.
func (x *restoration) chooseDefinitions(archived []byte) (object, error) {
	all, err := x.decodeArchived(archived)
	if err != nil {
		return nil, err
	}
	x.clusterID = globalValue(all, meta.InternalClusterID)
	if !x.restoresDefinitions() {
		return all, nil
	}
	var vhosts []string
	for _, v := range document.Items(all, "vhosts") {
		vhosts = append(vhosts, importer.Text(v["name"]))
	}
	if x.Vhost == "" {
		x.vhosts = vhosts
		return all, nil
	}
	x.vhosts = []string{x.Vhost}
	if !slices.Contains(vhosts, x.Vhost) {
		return nil, operation.Fail(operation.ExitData, "the archive has no vhost '%s'. It has these:\n%s\nNothing was changed.", x.Vhost, firstLines(vhosts))
	}
	part, err := archive.PartOfVhost(archived, x.Vhost)
	if err != nil {
		return nil, err
	}
	x.manifest.Vhost = x.Vhost
	x.manifest.Positions = part.Positions(x.manifest.Positions)
	return x.decodeArchived(part.Definitions)
}

// leaveOutUnknownUsers removes the permissions of the users that the target lacks from the definitions of one virtual host.
// Users belong to the whole cluster, so such a restore neither creates nor changes any.
func (x *restoration) leaveOutUnknownUsers(definitions object, target *importplan.Target) {
	known := map[any]bool{}
	for _, user := range document.Items(target.Definitions, "users") {
		known[user["name"]] = true
	}
	for _, section := range []string{"permissions", "topic_permissions"} {
		document.Edit(definitions, section, func(permission map[string]any) bool {
			user := importer.Text(permission["user"])
			if !known[user] && !slices.Contains(x.unknownUsers, user) {
				x.unknownUsers = append(x.unknownUsers, user)
			}
			return known[user]
		})
	}
}
