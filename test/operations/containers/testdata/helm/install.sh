# Installs and upgrades the chart against a real API server, on the loopback interface of this scenario's own
# network. There is no kubelet, so no pod runs. This adds what a cluster of one node cannot show: the restricted
# security standard, the ServiceMonitor, and the spread of pods over several hosts.
export PATH=$PATH:$CALLER_PATH HOME=$WORK
chart=$TREE/packaging/helm everything=$PWD/testdata/helm/everything.yaml server=https://127.0.0.1:6443
cd "$WORK"
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:127.0.0.1 -keyout key -out ca.crt 2>/dev/null
echo 'test,admin,1,system:masters' >tokens
etcd --data-dir etcd >etcd.log 2>&1 &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 10.9.0.1 \
	--tls-cert-file ca.crt --tls-private-key-file key --token-auth-file tokens --authorization-mode RBAC \
	--disable-admission-plugins TaintNodesByCondition \
	--service-account-key-file key --service-account-signing-key-file key --service-account-issuer $server \
	--service-cluster-ip-range 10.96.0.0/24 >apiserver.log 2>&1 &
export HELM_KUBEAPISERVER=$server HELM_KUBETOKEN=test HELM_KUBECAFILE=$WORK/ca.crt HELM_NAMESPACE=mq
# kube PATH [BODY] gets or creates an object.
kube() { curl -fsS --cacert ca.crt -H 'Authorization: Bearer test' -H 'Content-Type: application/json' "$server/$1" ${2:+-d "$2"}; }
field() { kube "$1" | jq -ce "$2"; }
secret=api/v1/namespaces/mq/secrets/amqpd set=apis/apps/v1/namespaces/mq/statefulsets/amqpd
# create_pod NAME does the work of the StatefulSet's controller.
create_pod() {
	kube api/v1/namespaces/mq/pods "$(field $set '.spec.template | .metadata.name = "'"$1"'" | .spec.volumes += [{name: "data", emptyDir: {}}]')" >/dev/null
}

helm lint --strict "$chart"
helm lint --strict "$chart" -f "$everything" --set zone.from=node
for wrong in replicas=-1 replica=3 zone.from=host tls.verifyClients=true persistence.size=big; do
	! helm template "$chart" --set $wrong >/dev/null 2>&1 || fail "$wrong is accepted"
done

eventually kube readyz
{
	kube api/v1/namespaces '{"metadata":{"name":"mq","labels":{"pod-security.kubernetes.io/enforce":"restricted"}}}'
	kube api/v1/nodes '{"metadata":{"name":"host","labels":{"topology.kubernetes.io/zone":"eu-1a"}}}'
	kube apis/apiextensions.k8s.io/v1/customresourcedefinitions '{"metadata":{"name":"servicemonitors.monitoring.coreos.com"},
		"spec":{"group":"monitoring.coreos.com","scope":"Namespaced","names":{"plural":"servicemonitors","kind":"ServiceMonitor"},
		"versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}'
} >/dev/null
eventually kube apis/monitoring.coreos.com/v1

helm install amqpd "$chart" --set replicas=1
secrets=$(field $secret .data) template=$(field $set .spec.template)
helm upgrade amqpd "$chart" --set replicas=1
is "$template" field $set .spec.template # so no pod restarts
helm upgrade amqpd "$chart" -f "$everything" --set zone.from=node
is 3 field $set .spec.replicas
settings=$(kube $set | jq -r '.spec.template.spec.volumes[] | select(.name == "settings").secret.secretName')
field "api/v1/namespaces/mq/secrets/$settings" '.data["amqpd.yaml"] | @base64d | fromjson' >settings.yaml
job_label=$(field apis/monitoring.coreos.com/v1/namespaces/mq/servicemonitors/amqpd .spec.jobLabel)
is '"amqpd"' field api/v1/namespaces/mq/services/amqpd-nodes ".metadata.labels[$job_label]"
is "$secrets" field $secret .data

# The pod meets the restricted security standard, and its account can read its zone.
create_pod p
kube api/v1/namespaces/mq/serviceaccounts/amqpd/token '{}' | jq -j .status.token >token
python3 -c "$(kube $set | jq -r '.spec.template.spec.initContainers[0].command[2]')" $server/api/v1/nodes/host . settings.yaml zoned.yaml
is '30 {"zone": "eu-1a"}' jq -r '.heartbeat + " " + .["node-tags"]' zoned.yaml
kube api/v1/namespaces/mq/pods/p/binding '{"metadata":{"name":"p"},"target":{"name":"host"}}' >/dev/null

helm rollback amqpd 1
helm uninstall amqpd
helm install amqpd "$chart" >notes
is "$secrets" field $secret .data
if field version '.minor | tonumber < 35'; then grep zone.from=node notes || fail "the notes do not say how to get zones"; fi

# Hosts without zones get one pod each, although one of them has far more room.
cat >kubeconfig <<EOF
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
 clusters: [{name: c, cluster: {server: "$server", certificate-authority: ca.crt}}], users: [{name: u, user: {token: test}}]}
EOF
for size in 2 3 64; do
	kube api/v1/nodes "$(jq -n --arg n $size '{metadata: {name: "host-\($n)", labels: {"kubernetes.io/hostname": "host-\($n)"}},
		status: {allocatable: {cpu: $n, memory: "\($n)Gi", pods: "10"}}}')" >/dev/null
done
kube api/v1/namespaces/mq/serviceaccounts '{"metadata":{"name":"default"}}' >/dev/null
for n in 0 1 2; do create_pod amqpd-$n; done
kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0 >scheduler.log 2>&1 &
eventually field api/v1/namespaces/mq/pods 'all(.items[]; .spec.nodeName)'
is '["host","host-2","host-3","host-64"]' field api/v1/namespaces/mq/pods '[.items[].spec.nodeName] | sort'

helm upgrade amqpd "$chart" --reuse-values --set zone.from=node # as the notes say
is '"zone"' field $set '.spec.template.spec.initContainers[0].name'
