# Every command of amqpd works through `docker exec` and as the image's argument, and uses the node's settings.
start_docker
build_image amqpd

through_exec() {
	docker exec mq amqpd "$@"
}

# as_argument runs a command in a second container, which shares the node's volumes and network.
as_argument() {
	docker run --rm --volumes-from mq --network container:mq amqpd "$@"
}

# The help lists the commands, so a new command is tried too.
commands=$(docker run --rm amqpd --help | sed -nE '/^Queues and messages:/,/^Common/s/^  ([a-z-]+)  .*/\1/p')
[ "$(wc -w <<<"$commands")" -ge 20 ]
for command in $commands; do
	prints . docker run --rm --network none amqpd "$command" --help
done
prints '^amqpd ' docker run --rm amqpd --version
refuses 'did you mean status' docker run --rm amqpd staus
prints '^a program$' docker run --rm amqpd echo a program

# use_node WAY runs the commands that need a running node, through that function.
use_node() {
	prints 'rabbit@mq' "$1" status
	prints 'rabbit@mq' "$1" node list
	"$1" queue declare "$1"
	"$1" publish "$1" kept
	prints amq.topic "$1" exchange list
	"$1" policy list
	prints "$1" "$1" ctl list_queues
	"$1" backup "/backups/$1.zst"
	"$1" queue delete "$1" --yes
	"$1" restore --queue "$1" "/backups/$1.zst"
	prints kept "$1" consume "$1" --count 1
	"$1" trace --timeout 1
	prints '^0 files' "$1" damaged
	prints 'heartbeat +17 ' "$1" config
	"$1" bench --duration 200ms
	prints 'Kubernetes' "$1" help kubernetes
	prints __complete "$1" completion bash
	prints '^amqpd ' "$1" version
}

echo 'heartbeat = 17' >rabbitmq.conf
start_node --hostname mq -v amqpd:/var/lib/rabbitmq -v backups:/backups -v "$WORK/rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf" amqpd serve
use_node through_exec
use_node as_argument
docker run -d --name target amqpd
eventually 60 docker exec target rabbitmq-diagnostics -q check_running
through_exec publish through_exec moved
target=$(docker inspect -f '{{.NetworkSettings.IPAddress}}' target)
as_argument migrate --to "amqp://guest:guest@$target" --to-http "http://guest:guest@$target:15672"
prints moved docker exec target amqpd consume through_exec --count 1
docker rm -fv target
remove_node
say "all commands work through docker exec and as arguments"

# finds_data DIRECTORY OPTION… checks that commands find a node with these options of `docker run`, and the data after its stop.
finds_data() {
	start_node "${@:2}" amqpd
	prints "^data-dir +$1 " through_exec config
	through_exec status
	through_exec damaged
	refuses 'in use' through_exec check
	remove_node
	prints 'no damage' docker run --rm "${@:2}" amqpd check
	docker run --rm "${@:2}" amqpd check --repair
	docker run --rm "${@:2}" amqpd damaged
	start_node "${@:2}" amqpd
	remove_node
}
finds_data /var/lib/rabbitmq/amqpd -v amqpd:/var/lib/rabbitmq
finds_data /var/lib/rabbitmq/amqpd -v mnesia:/var/lib/rabbitmq/mnesia
finds_data /data -v data:/data
finds_data /bitnami/rabbitmq/mnesia/amqpd -v bitnami:/bitnami
finds_data /srv/amqpd -v srv:/srv -e RABBITMQ_MNESIA_BASE=/srv
finds_data /var/lib/rabbitmq/amqpd -v anybody:/var/lib/rabbitmq --user 1234 --read-only
say "commands find the data in each kind of volume"

# docker exec passes on neither the node's flags nor the variables of a start script.
start_node --init amqpd sh -c 'AMQPD_CHANNEL_MAX=77 exec docker-entrypoint.sh --heartbeat 19 --data-dir /var/lib/rabbitmq/elsewhere'
prints '^heartbeat +19 ' through_exec config
prints '^channel-max +77 ' through_exec config
through_exec status
through_exec damaged
say "commands know the flags and variables of the running node"
