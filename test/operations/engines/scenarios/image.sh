# Runs single containers as docs/start/install.md and docs/reference/containers.md describe them.
start_docker
build_image amqpd
ports=(-p 5672:5672 -p 15672:15672 -p 15692:15692)

# web LOGIN PATH requests the management API from another host.
web() {
	ip netns exec outside curl -fsS -m 10 -u "$1" "10.200.0.1:15672/api/$2"
}

replace_container() {
	remove_node
	start_node "$@"
}

crash() {
	docker kill mq
	docker start mq
}

# The container is replaced, and only its volume stays.
for path in /var/lib/rabbitmq /var/lib/rabbitmq/mnesia /data /bitnami; do
	login=guest:guest
	[ $path != /bitnami ] || login=user:bitnami # the default of that image
	mkdir "${path##*/}" # belongs to root
	options=("${ports[@]}" -v "$WORK/${path##*/}:$path" amqpd)
	start_node "${options[@]}"
	prints '^999$' docker exec mq stat -c %u /proc/1
	web $login overview
	start_ledger "amqp://$login@10.200.0.1:5672/"
	step "a new container, with the volume at $path" replace_container "${options[@]}"
	step "a crash" crash
	check_ledger "amqp://$login@10.200.0.1:5672/"
	remove_node
done

# Data that an earlier image stored outside the volume, or under /bitnami despite the variable, is still found.
start_node -v "$WORK/rabbitmq:/var/lib/rabbitmq" -v empty:/var/lib/rabbitmq/mnesia amqpd
prints ledger.quorum docker exec mq rabbitmqctl list_queues
remove_node
start_node -v "$WORK/bitnami:/bitnami" -e RABBITMQ_MNESIA_DIR=/bitnami/rabbitmq/mnesia/rabbit@mq amqpd
prints ledger.quorum docker exec mq rabbitmqctl list_queues
remove_node

docker build -t derived - <<-'END'
	FROM amqpd
	USER rabbitmq
	RUN echo x >"$RABBITMQ_HOME/plugins/a.ez" && test -e /plugins/a.ez
	RUN echo "default_user = written" >/etc/rabbitmq/rabbitmq.conf
	RUN echo "default_pass = late" >/etc/rabbitmq/conf.d/20-late.conf
END
start_node "${ports[@]}" derived
web written:late whoami
remove_node
say "a derived image can write plugins and settings as the user rabbitmq"

start_node "${ports[@]}" --memory 256m --user 1234 --read-only --health-interval 2s -v only:/var/lib/rabbitmq amqpd
prints "\"mem_limit\":$((256 * 1024 * 1024 * 6 / 10))," web guest:guest nodes
prints rabbitmq_build_info ip netns exec outside curl -fsS -m 10 10.200.0.1:15692/metrics
prints 'only log in via localhost' curl -sS -m 10 -u guest:guest -H 'X-Forwarded-For: 203.0.113.9' localhost:15672/api/whoami
eventually 90 prints '^healthy$' docker inspect -f '{{.State.Health.Status}}' mq
say "any user, a read-only root, the memory limit and the health check work"
