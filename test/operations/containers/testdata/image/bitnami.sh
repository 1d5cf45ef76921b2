# Three pods as Bitnami's chart "rabbitmq" makes them with replicaCount=3: user 1001, a read-only root file system,
# started one after the other. The password is in a file, as in recent versions of the chart, or in a variable.
build
service=mq-rabbitmq-headless.shop.svc.cluster.local home=/opt/bitnami/rabbitmq login=user:s3cret
mkdir "$WORK/conf" "$WORK/secrets"
printf s3cret >"$WORK/secrets/rabbitmq-password"
printf a-cookie-of-thirty-two-characters >"$WORK/secrets/rabbitmq-erlang-cookie"
cat >"$WORK/conf/rabbitmq.conf" <<END
default_user = user
cluster_name = mq-rabbitmq
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
cluster_formation.k8s.host = kubernetes.default
cluster_formation.k8s.address_type = hostname
cluster_formation.k8s.service_name = mq-rabbitmq-headless
cluster_formation.k8s.hostname_suffix = .$service
cluster_formation.node_cleanup.interval = 10
cluster_formation.node_cleanup.only_log_warning = true
cluster_partition_handling = autoheal
queue_master_locator = min-masters
loopback_users.user = false
prometheus.tcp.port = 9419
END

# launch N GENERATION SECRET… runs the init container, then the node. Only the data volume survives a generation.
launch() {
	local pod=mq-rabbitmq-$1 name=$1$2 scratch=$WORK/scratch-$1$2 node
	node=rabbit@$pod.$service
	container "init-$name" "$pod" 1001:1001 "$scratch:/emptydir" read-only
	on "init-$name" /bin/bash -ec ". /opt/bitnami/scripts/liblog.sh; info plugins; cp -r --preserve=mode $home/plugins/ /emptydir/app-plugins-dir" ||
		fail "the init container"
	container "$name" "$pod" 1001:1001 "$WORK/conf:/bitnami/rabbitmq/conf" "$WORK/secrets:$home/secrets" "$WORK/data-$1:$home/.rabbitmq/mnesia" \
		"$scratch/tmp:/tmp" "$scratch/conf:$home/etc/rabbitmq" "$scratch/run:$home/var/lib/rabbitmq" "$scratch/logs:$home/var/log/rabbitmq" \
		"$scratch/app-plugins-dir:$home/plugins" read-only \
		BITNAMI_DEBUG=false "MY_POD_NAME=$pod" MY_POD_NAMESPACE=shop RABBITMQ_FORCE_BOOT=no "RABBITMQ_NODE_NAME=$node" \
		"RABBITMQ_MNESIA_DIR=$home/.rabbitmq/mnesia/$node" RABBITMQ_LDAP_ENABLE=no RABBITMQ_LOGS=- RABBITMQ_ULIMIT_NOFILES=65535 \
		RABBITMQ_USE_LONGNAME=true RABBITMQ_LOAD_DEFINITIONS=no RABBITMQ_DEFINITIONS_FILE=/app/load_definition.json \
		RABBITMQ_SECURE_PASSWORD=yes RABBITMQ_USERNAME=user "RABBITMQ_PLUGINS=rabbitmq_management, rabbitmq_peer_discovery_k8s, rabbitmq_prometheus" "${@:3}"
	start "$name"
}
probe() { on "$1" /bin/bash -ec "curl -f --user $login 127.0.0.1:15672/api/health/checks/$2"; }

for n in 0 1 2; do
	pod mq-rabbitmq-$n mq-rabbitmq-$n.$service $service
	launch $n a RABBITMQ_PASSWORD_FILE=$home/secrets/rabbitmq-password RABBITMQ_ERL_COOKIE_FILE=$home/secrets/rabbitmq-erlang-cookie
	eventually probe ${n}a local-alarms
	eventually probe ${n}a virtual-hosts
done
eventually members 0a $login 3
# The probes that the chart uses when it loads definitions, and the metrics endpoint.
on 1a sh -ec 'rabbitmq-diagnostics -q ping && rabbitmq-diagnostics -q check_running && rabbitmq-diagnostics -q check_local_alarms' || fail "probes by command"
on 1a curl -fsS -o /dev/null 127.0.0.1:9419/metrics || fail "metrics"
! api 0a guest:guest GET whoami 2>/dev/null || fail "guest gets in"

publish 2a $login classic
on 2a rabbitmqctl stop_app || fail "the preStop hook"
stop 2a
launch 2 b RABBITMQ_PASSWORD=s3cret "RABBITMQ_ERL_COOKIE=$(cat "$WORK/secrets/rabbitmq-erlang-cookie")"
eventually probe 2b local-alarms
eventually members 0a $login 3
eventually kept 0a $login
