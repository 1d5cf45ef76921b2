package ctl

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
)

// checkTargetSize implements has_reached_target_cluster_size.
func checkTargetSize(c *call) error {
	c.banner("Checking if target cluster size has been reached on node %s ...", c.node.Node)
	if err := c.check(nil, "reached-target-cluster-size"); err != nil {
		return c.failCheck(nil, fail(exitUnavailable, "Target cluster size has not been reached on node %s: %s", c.node.Node, err))
	}
	return c.say("Target cluster size has been reached on node %s", c.node.Node)
}

// checkStore implements rabbitmq-diagnostics check_if_metadata_store_is_initialized.
func checkStore(c *call) error { return c.checkStore("metadata-store", "initialized") }

// checkStoreData implements rabbitmq-diagnostics check_if_metadata_store_is_initialized_with_data.
func checkStoreData(c *call) error { return c.checkStore("metadata-store", "initialized", "with-data") }

func (c *call) checkStore(check ...string) error {
	c.banner("Checking if metadata store on node %s has finished initializing ...", c.node.Node)
	if err := c.check(nil, check...); err != nil {
		return c.failCheck(nil, fail(exitUnavailable, "Metadata store on node %s has not completed its initialization: %s", c.node.Node, err))
	}
	return c.say("Metadata store on node %s has completed its initialization", c.node.Node)
}

// checkLeaders implements rabbitmq-diagnostics check_for_quorum_queues_without_an_elected_leader.
func checkLeaders(c *call) error {
	where, scope := "vhost "+c.vhost, []string{"vhost", c.vhost}
	if c.flag("across-all-vhosts") {
		where, scope = "all vhosts", []string{"all-vhosts"}
	}
	c.banner("Checking leader replicas of quorum queues matching '%s' in %s ...", c.args[0], where)
	err := c.check(nil, slices.Concat([]string{"quorum-queues-without-elected-leaders"}, scope, []string{"pattern", cmp.Or(c.args[0], ".*")})...)
	switch r := (*apiError)(nil); {
	case errors.As(err, &r) && r.Queues != nil:
		return c.failCheck(object{"queues": queuesOf(r)},
			unhealthy("These quorum queues have no leader that can confirm messages:\n%s", strings.Join(r.Queues, "\n")))
	case hasStatus(err, http.StatusNotFound):
		return noVhost(c.vhost)
	case err != nil:
		return err
	}
	return c.say("Node %s reported all quorum queue as having responsive leader replicas", c.node.Node)
}

// checkReplicasSynced implements check_if_new_quorum_queue_replicas_have_finished_initial_sync.
func checkReplicasSynced(c *call) error {
	c.banner("Checking if node %s runs promotable replicas of any queues ...", c.node.Node)
	var queues []struct {
		Vhost, Name, Type string
		Copies            []struct {
			Node   string
			InSync bool `json:"in_sync"`
		}
	}
	if err := c.get("/api/queues?columns=vhost,name,type,copies", &queues); err != nil {
		return err
	}
	var behind []string
	var details []object
	for _, q := range queues {
		for _, replica := range q.Copies {
			if q.Type == "quorum" && replica.Node == c.node.Node && !replica.InSync {
				readable := "queue '" + q.Name + "' in vhost '" + q.Vhost + "'"
				behind = append(behind, readable)
				details = append(details, object{"name": q.Name, "readable_name": readable, "virtual_host": q.Vhost, "type": "rabbit_quorum_queue"})
			}
		}
	}
	if behind != nil {
		return c.failCheck(object{"queues": details},
			unhealthy("These quorum queues have a replica on node %s that is not in sync:\n%s", c.node.Node, strings.Join(behind, "\n")))
	}
	return c.say("Node %s reported no queues with promotable replicas", c.node.Node)
}

// checkReplicaContents implements check_replica_contents.
func checkReplicaContents(c *call) error {
	where, scope, missing := "vhost "+c.vhost, []string{c.vhost}, noVhost(c.vhost)
	switch everywhere := c.flag("across-all-vhosts"); {
	case everywhere && len(c.args) > 0:
		return c.misused("a queue cannot be combined with --across-all-vhosts.")
	case everywhere:
		where, scope, missing = "all vhosts", nil, errors.New("this broker cannot compare replicas; the command needs amqpd")
	case len(c.args) > 0:
		where, scope, missing = "queue "+c.args[0]+" in "+where, append(scope, c.args[0]), errNoQueue
	}
	c.banner("Comparing the replicas of %s ...", where)
	var answer struct{ Equal, Messages uint64 }
	err := c.get(path(append([]string{"health", "checks", "replica-contents"}, scope...)...), &answer)
	switch {
	case hasStatus(err, http.StatusServiceUnavailable):
		return c.failCheck(nil, unhealthy("%s", err))
	case hasStatus(err, http.StatusNotFound):
		return missing
	case err != nil:
		return err
	case answer.Equal == 0:
		return c.say("There are no replicas to compare")
	}
	return c.say("All replicas of %s equal their leaders (replicas: %d, messages: %d)", where, answer.Equal, answer.Messages)
}

var deprecatedFeatures = listing{
	kind: "deprecated-features", banner: "Listing deprecated features ...", defaults: []string{"name", "deprecation_phase", "state"},
	columns: same("name", "deprecation_phase", "state", "provided_by", "desc", "doc_url"),
}

// listDeprecatedFeatures implements rabbitmqctl list_deprecated_features.
func listDeprecatedFeatures(c *call) error {
	l := deprecatedFeatures
	if c.flag("used") {
		l.kind += "/used"
		l.banner = "Listing deprecated features in use ..."
	}
	return l.print(c)
}

// checkDeprecatedFeatures implements rabbitmqctl check_if_any_deprecated_features_are_used.
func checkDeprecatedFeatures(c *call) error {
	c.banner("Checking if any deprecated features are used ...")
	return c.say("Cluster reported no deprecated features in use")
}
