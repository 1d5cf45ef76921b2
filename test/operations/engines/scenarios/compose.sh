# Runs packaging/compose.yaml with Compose, with the secret in a file .env beside it.
start_docker
build_image amqpd
mkdir packaging
cp "$TREE/packaging/compose.yaml" packaging
echo "AMQPD_CLUSTER_SECRET=$(openssl rand -hex 32)" >packaging/.env

compose() {
	docker compose -f packaging/compose.yaml "$@"
}

three_nodes_run() {
	curl -fsS -u guest:guest localhost:15673/api/nodes | jq -e 'map(select(.running)) | length == 3'
}

has_three_replicas() {
	curl -fsS -u guest:guest localhost:15673/api/queues/%2F/ledger.mirrored | jq -e '.policy == "ttl" and (.synchronised_slave_nodes | length == 2)'
}

up() {
	compose up --wait --wait-timeout 180
	eventually 90 three_nodes_run
}

crash() {
	kill -9 "$(docker inspect -f '{{.State.Pid}}' amqpd-node1-1)"
	eventually 60 prints '^1$' docker inspect -f '{{.RestartCount}}' amqpd-node1-1
	eventually 90 three_nodes_run
}

# kill_all SERVICE… starts the services again in that order, in which Docker also gives out the addresses.
kill_all() {
	compose kill
	for name; do
		compose start "$name"
	done
	eventually 90 three_nodes_run
}

change_subnet() {
	compose down
	docker network create filler
	up
}

up
compose exec -T node1 rabbitmqctl set_policy ttl '^ledger' '{"message-ttl": 86400000}'
start_ledger amqp://guest:guest@127.0.0.1:567{2,3,4}/
eventually 30 has_three_replicas
say "a durable queue is mirrored, although its policy does not ask for that"
step "a crash, and the restart policy" crash
step "kill all" kill_all node1 node2 node3
step "kill all, and swap the addresses" kill_all node2 node3 node1
step "down, and up in another subnet" change_subnet
check_ledger amqp://guest:guest@127.0.0.1:5672/
compose down

# Earlier images kept the data in an anonymous volume at /data. Compose hands that volume on only if the image declares it.
echo 'services: {single: {image: amqpd, hostname: single, environment: {AMQPD_DATA_DIR: /data}}}' >packaging/compose.yaml
compose up --wait --wait-timeout 180
compose exec -T single amqpd queue declare kept
compose up --wait --wait-timeout 180 --force-recreate
prints kept compose exec -T single amqpd queue list
say "a recreated container keeps the anonymous volume at /data"
