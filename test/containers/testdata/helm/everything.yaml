replicas: 3
protocols: {stream: true, mqtt: true, stomp: true, webMqtt: true, webStomp: true}
tls: {existingSecret: certificate, verifyClients: true}
definitions:
  content:
    vhosts: [{name: /}]
    queues: [{vhost: /, name: defined, durable: true, auto_delete: false, arguments: {x-queue-type: quorum}}]
settings: {heartbeat: 30, max-message-size: 16000000}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
image: {pullSecrets: [registry]}
tolerations: [{key: brokers, operator: Exists}]
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: brokers, operator: Exists}]}}]
