# Starts Kubernetes on the sandbox's containerd.

KUBE=$WORK/kube

# start_kubernetes IMAGE… replaces Docker by a cluster of one node, which has those images and twelve local volumes.
start_kubernetes() {
	docker build -q -t localhost/pause:1 - <<-END
		FROM debian:stable-slim
		USER 65535
		ENTRYPOINT ["sleep", "infinity"]
	END
	docker save localhost/pause:1 "$@" | ctr --address "$CONTAINERD_ADDRESS" -n k8s.io images import -
	kill "$DOCKERD"
	wait "$DOCKERD"
	mkdir "$KUBE"
	start_control_plane
	start_kubelet
	start_dns
	add_volumes 12
	eventually 180 kubectl wait --for=condition=Ready node/host
	eventually 60 kubectl get serviceaccount default
}

start_control_plane() {
	openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -keyout "$KUBE/key" -out "$KUBE/crt" \
		-addext subjectAltName=IP:10.200.0.1,IP:10.96.0.1,DNS:kubernetes.default.svc
	echo 'sandbox,admin,1,system:masters' >"$KUBE/tokens"
	install -m 600 /dev/stdin "$KUBECONFIG" <<-END
		{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
		 clusters: [{name: c, cluster: {server: "https://10.200.0.1:6443", certificate-authority: $KUBE/crt}}],
		 users: [{name: u, user: {token: sandbox}}]}
	END
	daemon etcd --data-dir "$KUBE/etcd" --unsafe-no-fsync --log-level warn
	daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.200.0.1 --cert-dir "$KUBE" \
		--tls-cert-file "$KUBE/crt" --tls-private-key-file "$KUBE/key" --token-auth-file "$KUBE/tokens" --authorization-mode RBAC \
		--service-account-key-file "$KUBE/key" --service-account-signing-key-file "$KUBE/key" \
		--service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/24
	eventually 180 kubectl get --raw /readyz
	daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --root-ca-file "$KUBE/crt" \
		--service-account-private-key-file "$KUBE/key" --flex-volume-plugin-dir "$KUBE/flex" --node-monitor-grace-period 10m
	daemon kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
}

start_kubelet() {
	iptables -P FORWARD ACCEPT
	cat >"$WORK/cni/pods.conflist" <<-END
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
		 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
	END
	cat >"$KUBE/kubelet.yaml" <<-END
		---
		{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration,
		 containerRuntimeEndpoint: "unix://$CONTAINERD_ADDRESS", volumePluginDir: $KUBE/flex,
		 authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}, authorization: {mode: AlwaysAllow},
		 cgroupDriver: cgroupfs, cgroupRoot: /, failCgroupV1: false, failSwapOn: false, protectKernelDefaults: true, oomScoreAdj: 0,
		 evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%"},
		 imageGCHighThresholdPercent: 100, clusterDNS: [10.200.0.1], clusterDomain: cluster.local}
	END
	daemon kubelet --config "$KUBE/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip 10.200.0.1 --node-labels topology.kubernetes.io/zone=a
	daemon kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode iptables --cluster-cidr 10.244.0.0/24 --oom-score-adj 0 \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# Answers are cached for 30 s, as in many clusters. No name exists outside the cluster.
start_dns() {
	cat >"$KUBE/Corefile" <<-END
		cluster.local:53 {
		 bind 10.200.0.1
		 kubernetes {
		  kubeconfig $KUBECONFIG
		  ttl 30
		 }
		 cache 30
		 loadbalance
		}
		.:53 {
		 bind 10.200.0.1
		 template ANY ANY {
		  rcode NXDOMAIN
		 }
		}
	END
	daemon coredns -conf "$KUBE/Corefile"
}

# add_volumes COUNT offers local volumes. Each looks like a new ext4 disk, and is used only once.
add_volumes() {
	local disk
	kubectl apply -f - <<-END
		---
		{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer,
		 metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}
	END
	mkdir -p "$WORK/volumes"
	for _ in $(seq "$1"); do
		disk=$(mktemp -d "$WORK/volumes/XXXXXX")
		chmod 755 "$disk"
		mkdir -m 700 "$disk/lost+found"
		cat <<-END
			---
			{apiVersion: v1, kind: PersistentVolume, metadata: {generateName: disk-},
			 spec: {storageClassName: local, capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], local: {path: $disk},
			  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}
		END
	done | kubectl create -f -
}

# save_pod_logs writes down the state of the cluster, if there is one. The pods' own logs are in /var/log/pods.
save_pod_logs() {
	[ -e "$KUBECONFIG" ] || return 0
	kubectl --request-timeout 10s get pods,secrets,services,events >/var/log/objects.log || true
}
