# Three pods as RabbitMQ's cluster operator makes them with replicas: 3: user 999, started together, and
# a persistent volume for /var/lib/rabbitmq/mnesia alone.
build
service=mq-nodes.shop login=default_user_x:s3cret
mkdir "$WORK/cookie" "$WORK/plugins" "$WORK/pod-info"
printf a-cookie-of-thirty-two-characters >"$WORK/cookie/.erlang.cookie"
echo '[rabbitmq_peer_discovery_k8s,rabbitmq_prometheus,rabbitmq_management].' >"$WORK/plugins/enabled_plugins"
: >"$WORK/pod-info/skipPreStopChecks"
printf 'default_user = default_user_x\ndefault_pass = s3cret\n' >"$WORK/user.conf"
echo 'total_memory_available_override_value = 1717986919' >"$WORK/custom.conf"
cat >"$WORK/defaults.conf" <<END
queue_master_locator = min-masters
disk_free_limit.absolute = 2GB
cluster_partition_handling = pause_minority
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
cluster_formation.k8s.host = kubernetes.default
cluster_formation.k8s.address_type = hostname
cluster_formation.target_cluster_size_hint = 3
cluster_name = mq
END
echo 'disk_free_limit.absolute = 1MB' >>"$WORK/custom.conf" # the volumes here are in memory

# launch N GENERATION runs the init container, then the node. Only the persistent volume survives a generation.
launch() {
	local pod=mq-server-$1 name=$1$2 confd=/etc/rabbitmq/conf.d
	local volumes=("$WORK/home-$name:/var/lib/rabbitmq" "$WORK/data-$1:/var/lib/rabbitmq/mnesia" "$WORK/operator-$name:/operator")
	container "init-$name" "$pod" 999:999 "${volumes[@]}" "$WORK/plugins:/tmp/rabbitmq-plugins" "$WORK/cookie:/tmp/erlang-cookie-secret" \
		"$WORK/user.conf:/tmp/default_user.conf" read-only
	on "init-$name" sh -ec 'cd /var/lib/rabbitmq
		cp /tmp/erlang-cookie-secret/.erlang.cookie .
		cp /tmp/rabbitmq-plugins/enabled_plugins /operator
		{ echo "[default]"; sed "s/^default_user/username/; s/^default_pass/password/" /tmp/default_user.conf; } >.rabbitmqadmin.conf
		chmod 600 .erlang.cookie .rabbitmqadmin.conf' || fail "the init container"
	container "$name" "$pod" 999:999 "${volumes[@]}" "$WORK/pod-info:/etc/pod-info" "$WORK/defaults.conf:$confd/10-operatorDefaults.conf" \
		"$WORK/user.conf:$confd/11-default_user.conf" "$WORK/custom.conf:$confd/90-userDefinedConfiguration.conf" read-only \
		"MY_POD_NAME=$pod" MY_POD_NAMESPACE=shop K8S_SERVICE_NAME=mq-nodes RABBITMQ_ENABLED_PLUGINS_FILE=/operator/enabled_plugins \
		RABBITMQ_USE_LONGNAME=true "RABBITMQ_NODENAME=rabbit@$pod.$service" "K8S_HOSTNAME_SUFFIX=.$service"
	start "$name"
}
# ready N GENERATION runs the startup probes of old and new operators, and the readiness probe. Network probes come from the host.
ready() {
	eventually on "$1$2" /bin/bash -c "rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().' | grep -q '^true$'"
	eventually curl -fsS --noproxy '*' "10.9.0.$(($1 + 2)):15672/api/health/checks/reached-target-cluster-size"
	eventually bash -c "exec 3<>/dev/tcp/10.9.0.$(($1 + 2))/5672"
}

for n in 0 1 2; do pod mq-server-$n mq-server-$n.$service $service; done
for n in 2 1 0; do launch $n a; done
for n in 0 1 2; do ready $n a; done
members 0a $login 3 || fail "the probes pass before the cluster is whole"
publish 2a $login quorum
# The commands that the operator runs in a pod after a change.
on 0a bash -ec 'rabbitmqctl enable_feature_flag all; rabbitmq-queues rebalance all' || fail "the operator's commands"

on 2a /bin/bash -c '[ -z "$(cat /etc/pod-info/skipPreStopChecks)" ] || exit 0
	rabbitmq-upgrade await_online_quorum_plus_one -t 60 && rabbitmq-upgrade await_online_synchronized_mirror -t 60 && rabbitmq-upgrade drain -t 60' ||
	fail "the preStop hook"
for n in 2 1 0; do stop ${n}a; done
for n in 0 1 2; do launch $n b; done
for n in 0 1 2; do ready $n b; done
eventually kept 0b $login
