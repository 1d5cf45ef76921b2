# pre-stop.sh SECONDS waits until the queues can do without this node, and hands over the node's leaders. Each step may
# take that long. The pod stops even if a wait times out, so the node hands over its leaders in any case.
for wait in await_online_quorum_plus_one await_online_synchronized_mirror; do
	end=$((SECONDS + $1))
	while [ $SECONDS -lt $end ]; do
		# A node without a majority serves no client, as in a full stop, so waiting would protect nothing.
		# check_running passes on such a node, but prints a warning.
		state=$(rabbitmq-diagnostics check_running 2>&1) || exit 0
		[[ $state != *Warning:* ]] || exit 0
		rabbitmq-upgrade -q $wait -t 2 && break
		sleep 1
	done
done
rabbitmq-upgrade drain -t "$1"
