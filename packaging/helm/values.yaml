# The number of nodes. Before you lower it, remove the last nodes from the cluster. 0 only stops them all.
replicas: 3

image:
  repository: amqpd
  tag: "" # the default is the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# Every start creates this administrator if it is missing, and sets its password, unless definitions.content has the
# user. The setting `default-user-reset: false` limits that to the first start.
auth:
  username: admin
  password: "" # generated if empty
  # A Secret with the keys password and cluster-secret. Set it if you deploy the output of `helm template`,
  # as Argo CD does, because that has new secrets each time. docs/run/kubernetes.md has more on Argo CD.
  existingSecret: ""

# Kubernetes does not let an upgrade change these.
persistence:
  enabled: true # false loses a node's data with its pod, so use it only for tests
  size: 10Gi
  storageClass: ""

zone:
  # Where the label topology.kubernetes.io/zone is read. pod needs Kubernetes 1.35, which copies it to pods.
  # node works with any version, and adds a ClusterRole that may get nodes. none sets no zone.
  from: pod
  whenUnsatisfiable: ScheduleAnyway # or DoNotSchedule, to insist on even zones

# AMQP, HTTP and the metrics are on, unless settings turn them off.
protocols:
  stream: false
  mqtt: false
  stomp: false
  webMqtt: false
  webStomp: false

tls:
  # A Secret with tls.crt and tls.key. It adds a TLS port for each protocol.
  existingSecret: ""
  only: false # closes all plain ports, also that of the metrics
  verifyClients: false # sets tls-verify-peer, with the Secret's ca.crt

# RabbitMQ's definitions, loaded at a start if they have changed.
definitions:
  content: {}
  existingSecret: "" # has the key definitions.json, and replaces content

# Any of amqpd's settings, such as `heartbeat: 30`. A pod with an unknown one does not start. The services and
# the readiness probe follow the listeners. node-tags replaces the zone too.
settings: {}
extraEnv: []
extraVolumes: [] # for further files, such as the CA of an LDAP server
extraVolumeMounts: []

service:
  type: ClusterIP
  annotations: {}

# For the console and the HTTP API. With tls.only, an annotation must tell your controller to connect with HTTPS.
ingress:
  enabled: false
  host: ""
  className: ""
  tlsSecret: ""
  annotations: {}

# Lets only the nodes reach the cluster's ports. The lists hold peers, as a NetworkPolicy's `from` does; empty admits all.
networkPolicy:
  enabled: false
  clients: []
  metrics: []

serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
  # Further fields of both endpoints. With tls.only, the default tlsConfig needs ca.crt in the TLS Secret, and the
  # name SERVICE.NAMESPACE.svc in the certificate.
  endpoint: {}

# A CronJob that adds a verified archive to a volume, and then removes all but the newest.
backup:
  enabled: false
  existingClaim: "" # a PersistentVolumeClaim with room for keep + 1 archives; it outlasts the release
  schedule: "0 3 * * *"
  keep: 7
  deadlineSeconds: 21600 # ends a job that takes longer
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# A standby that copies the cluster of another site to its own volume; see docs/run/standby.md. With replicas: 0 the
# release runs nothing else. After a disaster, raise replicas, and promote the standby into those nodes.
standby:
  enabled: false
  # A Secret whose key url lists the primary's nodes: https://USER:PASSWORD@node1:15671,https://node2:15671
  # Its other keys, such as a CA's certificate, are files in /etc/amqpd/primary.
  existingSecret: ""
  flags: [] # of amqpd standby run, such as --keep=48h
  size: 20Gi # Kubernetes does not let an upgrade change this or the class
  storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# How long each of the three steps before a pod stops may take. Two wait for other replicas to be in sync.
stopStepSeconds: 60

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {} # a podAntiAffinity replaces the chart's, which prefers one pod for each host
