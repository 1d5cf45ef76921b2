# The functions for the Helm release "amqpd", or the StatefulSet of that name.

CHART=$TREE/packaging/helm
SERVICE=amqpd.default.svc.cluster.local
# The pods ask for little CPU, so that five fit on two cores.
BASE_VALUES=image.repository=localhost/amqpd,image.tag=test,resources.requests.cpu=100m

# start_cluster starts Kubernetes with the image of this tree.
start_cluster() {
	start_docker
	build_image localhost/amqpd:test
	start_kubernetes localhost/amqpd:test
}

# install_chart COUNT FLAG… installs that many pods, and waits until they are ready.
install_chart() {
	helm install amqpd "$CHART" --set "$BASE_VALUES,replicas=$1" "${@:2}"
	eventually 180 ready "$1"
}

# upgrade COUNT VALUES changes values, and waits for that many ready pods.
upgrade() {
	helm upgrade amqpd "$CHART" --reuse-values --set "replicas=$1" --set "$2"
	eventually 420 ready "$1"
}

# ready COUNT succeeds if that many pods exist, and all are ready and up to date.
ready() {
	kubectl get statefulset,pods -o json | jq -e --argjson n "$1" '
		(.items[0] | .metadata.generation == .status.observedGeneration) and
		(.items[0].status | [.replicas, .readyReplicas, .updatedReplicas] == [$n, $n, $n]) and
		all(.items[]; .metadata.deletionTimestamp == null)'
}

# pod N COMMAND… runs a command in a pod.
pod() {
	kubectl exec "amqpd-$1" -c amqpd -- "${@:2}"
}

# pod_ids ARGUMENT… prints the UIDs of pods.
pod_ids() {
	kubectl get pod "$@" -o custom-columns=:metadata.uid --no-headers
}

# are_replaced IDS succeeds if three pods are ready, and none of them has one of those UIDs.
are_replaced() {
	kubectl get pods -l app.kubernetes.io/name=amqpd -o json | jq -e --arg old "$1" '
		[.items[] | select(.metadata.uid | inside($old) | not) | select(.status.containerStatuses[0].ready)] | length == 3'
}

# replace_pods ARGUMENT… deletes pods, and waits until three are ready again. The wait of kubectl is not used, because it has
# no time limit, and the StatefulSet gives the new pods the names of the old ones.
replace_pods() {
	local old
	old=$(pod_ids "$@")
	kubectl delete pod --wait=false "$@"
	eventually 240 are_replaced "$old"
	eventually 60 ready 3
}

no_pods() {
	prints '^No resources' kubectl get pods
}

# restart_container N stops the node of a pod, and waits until the kubelet has started the container again and the pod is ready.
restart_container() {
	local status='.status.containerStatuses[0]' count
	count=$(kubectl get pod "amqpd-$1" -o "jsonpath={$status.restartCount}")
	pod "$1" sh -c 'kill 1' || true # the command can end with the container
	eventually 150 prints "^$((count + 1)) true$" kubectl get pod "amqpd-$1" -o "jsonpath={$status.restartCount} {$status.ready}"
}

# rollout_is_stuck succeeds if the last pod is of the new revision and not ready, and the other two pods are of the old revision.
rollout_is_stuck() {
	kubectl get statefulset/amqpd pod/amqpd-2 -o json | jq -e '
		.items as [$set, $pod] |
		$set.metadata.generation == $set.status.observedGeneration and
		$set.status.currentReplicas == 2 and
		$pod.metadata.labels["controller-revision-hash"] == $set.status.updateRevision and
		any($pod.status.conditions[]; .type == "Ready" and .status == "False")'
}

# mounted_secrets prints the content of the Secrets that the first pod mounts. The kubelet needs up to a minute to pass a
# change on to a pod, so a restart alone could miss one.
mounted_secrets() {
	local name
	for name in $(kubectl get pod amqpd-0 -o 'jsonpath={.spec.volumes[*].secret.secretName}'); do
		kubectl get secret "$name" -o 'jsonpath={.data}'
	done
}

# survives N COMMAND… runs a command that starts a rollout which fails. Pod N must then survive a restart of its container,
# and the password of the ledger must still work through the Service.
survives() {
	local before
	before=$(mounted_secrets)
	"${@:2}"
	eventually 240 rollout_is_stuck
	[ "$(mounted_secrets)" = "$before" ]
	restart_container "$1"
	eventually 60 api queues/%2F/after-restart -X PUT -d '{"durable": true, "arguments": {"x-queue-type": "quorum"}}'
	eventually 60 api queues/%2F/after-restart -X DELETE
}

password() {
	kubectl get secret amqpd -o 'jsonpath={.data.password}' | base64 -d
}

# start_cluster_ledger starts the ledger through the Service. It sets PASSWORD, which amqp_url and api use.
start_cluster_ledger() {
	PASSWORD=$(password)
	pod 0 rabbitmqctl "${MIRROR_POLICY[@]}"
	start_ledger "$(amqp_url)"
}

amqp_url() {
	echo "amqp://admin:$PASSWORD@$SERVICE:5672/"
}

# api PATH ARGUMENT… sends a request to the management API with curl.
api() {
	curl -fsS -m 20 -u "admin:$PASSWORD" -H 'content-type: application/json' "http://$SERVICE:15672/api/$1" "${@:2}"
}

# create_certificate makes the Secret "certificate".
create_certificate() {
	openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout tls.key -out tls.crt
	kubectl create secret generic certificate --from-file=tls.key --from-file=tls.crt --from-file=ca.crt=tls.crt
}
