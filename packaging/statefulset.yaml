# A cluster of three nodes on Kubernetes. Push the image to your registry, set `image` below, and run:
#
#   kubectl create secret generic amqpd \
#     --from-literal=cluster-secret="$(openssl rand -base64 32)" \
#     --from-literal=password="$(openssl rand -hex 16)"
#   kubectl apply -f packaging/statefulset.yaml
#
# Clients connect to amqpd:5672 as the user admin. docs/reference/containers.md says how this file is tested.
apiVersion: v1
kind: Service
metadata:
  name: amqpd
spec:
  selector: {app: amqpd}
  ports:
    - {name: amqp, port: 5672}
    - {name: http, port: 15672}
---
# The nodes discover each other through this service, before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: amqpd-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: amqpd}
  ports:
    - {name: cluster, port: 25672}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: amqpd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: amqpd}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: amqpd
spec:
  serviceName: amqpd-nodes
  replicas: 3
  # A node is not ready until it reaches a majority, so the pods must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: amqpd}
  template:
    metadata:
      labels: {app: amqpd}
    spec:
      # Kubernetes would otherwise set AMQPD_PORT and similar variables for the services above.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 210
      securityContext:
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: amqpd}
      containers:
        - name: amqpd
          image: amqpd
          env:
            - {name: AMQPD_DATA_DIR, value: /var/lib/rabbitmq/amqpd}
            - {name: AMQPD_CLUSTER_LISTEN, value: ":25672"}
            - {name: AMQPD_CLUSTER_JOIN, value: "amqpd-nodes:25672"}
            - {name: AMQPD_CLUSTER_EXPECT, value: "3"}
            - {name: AMQPD_CLUSTER_PARTITION_HANDLING, value: pause_minority}
            - {name: AMQPD_CLASSIC_QUEUE_REPLICAS, value: "3"}
            - name: AMQPD_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {name: amqpd, key: cluster-secret}
            - {name: AMQPD_DEFAULT_USER, value: admin}
            - name: AMQPD_DEFAULT_PASS
              valueFrom:
                secretKeyRef: {name: amqpd, key: password}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: http, containerPort: 15672}
            - {name: metrics, containerPort: 15692}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          readinessProbe:
            httpGet: {path: "/api/health/checks/is-in-service?closed=ok", port: 15672}
            periodSeconds: 5
          lifecycle:
            preStop:
              exec:
                # Wait until every replicated queue can do without this node, then hand over leadership.
                # A node without a majority serves no client, as in a full stop, so it does not wait. check_running warns of that.
                command:
                  - bash
                  - -c
                  - |
                    for wait in await_online_quorum_plus_one await_online_synchronized_mirror; do
                      end=$((SECONDS + 60))
                      while [ $SECONDS -lt $end ]; do
                        state=$(rabbitmq-diagnostics check_running 2>&1) || exit 0
                        [[ $state != *Warning:* ]] || exit 0
                        rabbitmq-upgrade -q $wait -t 2 && break
                        sleep 1
                      done
                    done
                    rabbitmq-upgrade drain -t 60
          volumeMounts:
            - {name: data, mountPath: /var/lib/rabbitmq}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
