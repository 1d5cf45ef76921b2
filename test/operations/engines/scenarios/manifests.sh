# Runs packaging/statefulset.yaml as its first lines say, and then one pod of the chart with all its options.
start_cluster

rolling_restart() {
	kubectl rollout restart statefulset amqpd
	eventually 300 ready 3
}

kill_nodes() {
	local id
	for id in $(kubectl get pods -o 'jsonpath={.items[*].status.containerStatuses[0].containerID}'); do
		ctr --address "$CONTAINERD_ADDRESS" -n k8s.io tasks kill --signal KILL "${id#containerd://}"
	done
}

kubectl create secret generic amqpd --from-literal=cluster-secret="$(openssl rand -base64 32)" --from-literal=password="$(openssl rand -hex 16)"
sed -e 's|image: amqpd|image: localhost/amqpd:test|' -e 's|cpu: 500m|cpu: 100m|' "$TREE/packaging/statefulset.yaml" | kubectl apply -f -
eventually 180 ready 3
start_cluster_ledger
step "a rolling restart" rolling_restart
step "all nodes are killed" kill_nodes
eventually 120 ready 3
check_ledger "$(amqp_url)"
kubectl delete -f "$TREE/packaging/statefulset.yaml"
kubectl delete pods --all --grace-period 1
kubectl delete pvc,secret --all

# Kubernetes 1.35 would give the pod the label with its zone.
create_certificate
install_chart 1 --values "$TREE/test/operations/containers/testdata/helm/everything.yaml" \
	--set 'serviceMonitor.enabled=false,podLabels.topology\.kubernetes\.io/zone=eu-1a'
for port in $(kubectl get service amqpd -o 'jsonpath={.spec.ports[*].port}'); do
	eventually 60 timeout 5 bash -c ": </dev/tcp/$SERVICE/$port"
done
PASSWORD=$(password)
prints '"zone":"eu-1a"' api cluster
pod 0 curl -fsS --cacert /etc/amqpd/tls/ca.crt --user "admin:$PASSWORD" https://localhost:15671/api/queues/%2F/defined
prints '^heartbeat +30 ' pod 0 amqpd config
say "the chart's pod has TLS, its definitions, its zone and all ports"
