# Follows docs/run/kubernetes.md.
start_cluster

shrink() {
	pod 0 amqpd node remove rabbit@amqpd-4 --yes
	pod 0 amqpd node remove rabbit@amqpd-3 --yes
	upgrade 3 replicas=3
	kubectl delete pvc data-amqpd-3 data-amqpd-4
}

# The first pod comes back with an empty volume. A queue with the chart's default replicas keeps its message. The queue that
# a policy has left without replicas is lost, and a backup must say what to do.
lose_volume() {
	pod 0 amqpd queue declare usual
	pod 0 amqpd publish usual survives
	pod 0 amqpd ctl set_policy alone '^alone$' '{"ha-mode":"exactly","ha-params":1}'
	pod 0 amqpd queue declare alone
	kubectl delete pvc data-amqpd-0 --wait=false
	replace_pods amqpd-0
	refuses 'replaced' pod 0 amqpd backup /tmp/backup.zst
	pod 0 amqpd queue delete alone --yes
	prints survives pod 0 amqpd consume usual --count 1
}

# The last pod must not wait for replicas that will not return, which would take two minutes.
stop_one_by_one() {
	kubectl scale statefulset amqpd --replicas 1
	kubectl delete pod amqpd-1 amqpd-2 --grace-period 1 --ignore-not-found
	helm uninstall amqpd
	eventually 50 no_pods
	install_chart 3
}

job_has_succeeded() {
	kubectl get jobs -o json | jq -e 'any(.items[]; .status.succeeded == 1)'
}

back_up() {
	kubectl create -f - <<-END
		---
		{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups},
		 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
	END
	pod 0 amqpd queue declare saved
	pod 0 amqpd publish saved kept
	upgrade 3 'backup.enabled=true,backup.existingClaim=backups,backup.schedule=* * * * *'
	eventually 150 job_has_succeeded
	kubectl patch cronjob amqpd-backup -p '{"spec": {"suspend": true}}'
}

# run_job NAME COMMAND runs a command beside the backups, as the guide does.
run_job() {
	kubectl create job "$1" --from cronjob/amqpd-backup --dry-run=client -o json |
		jq --arg command "$2" '.spec.backoffLimit = 0 | .spec.template.spec.containers[0].command = ["sh", "-c", $command]' |
		kubectl create -f -
	kubectl wait --for condition=complete --timeout 2m "job/$1"
}

restore() {
	local file
	pod 0 amqpd queue delete saved --yes
	run_job list 'ls /backups'
	file=$(kubectl logs job/list | grep -m 1 'zst$')
	run_job restore "amqpd restore -n rabbit@amqpd-0.amqpd-nodes --queue saved /backups/$file"
	prints kept pod 0 amqpd consume saved --count 1
}

began=$SECONDS
install_chart 3
say "three pods are ready after $((SECONDS - began)) s"
start_cluster_ledger
step "a pod is deleted" replace_pods amqpd-1
step "five pods" upgrade 5 replicas=5
step "three pods" shrink
step "a volume is lost" lose_volume
step "all pods are deleted" replace_pods -l app.kubernetes.io/name=amqpd
step "a full stop, uninstall and install" stop_one_by_one
step "a scheduled backup" back_up
step "a restore from its volume" restore
check_ledger "$(amqp_url)"
