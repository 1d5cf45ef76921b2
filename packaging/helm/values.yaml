# The number of nodes. Before you lower it, remove the last nodes from the cluster.
replicas: 3

image:
  repository: amqpd
  tag: "" # the default is the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# The administrator is created at the first start, unless the definitions have users.
auth:
  username: admin
  password: "" # generated if empty
  # A Secret with the keys password and cluster-secret. Set it if you deploy the output of `helm template`,
  # as Argo CD does, because that has new secrets each time.
  existingSecret: ""

# Kubernetes does not let an upgrade change these.
persistence:
  size: 10Gi
  storageClass: ""

zone:
  # Where the label topology.kubernetes.io/zone is read. pod needs Kubernetes 1.35, which copies it to pods.
  # node works with any version, and adds a ClusterRole that may get nodes. none sets no zone.
  from: pod
  whenUnsatisfiable: ScheduleAnyway # or DoNotSchedule, to insist on even zones

# AMQP, HTTP and the metrics are always on.
protocols:
  stream: false
  mqtt: false
  stomp: false
  webMqtt: false
  webStomp: false

tls:
  # A Secret with tls.crt and tls.key. It adds a TLS port for each protocol; the plain ports stay open.
  existingSecret: ""
  verifyClients: false # sets tls-verify-peer, with the Secret's ca.crt

# RabbitMQ's definitions, loaded at a start if they have changed.
definitions:
  content: {}
  existingSecret: "" # has the key definitions.json, and replaces content

# Any of amqpd's settings, such as `heartbeat: 30`. node-tags replaces the zone too.
settings: {}
extraEnv: []

service:
  type: ClusterIP
  annotations: {}

serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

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
nodeSelector: {}
tolerations: []
affinity: {} # a podAntiAffinity replaces the chart's, which prefers one pod for each host
