replicas: 3
protocols: {stream: true, mqtt: true, stomp: true, webMqtt: true, webStomp: true}
tls: {existingSecret: certificate, verifyClients: true}
definitions:
  content:
    vhosts: [{name: /}]
    users: [{name: application, password: secret, tags: []}]
    queues: [{vhost: /, name: defined, durable: true, auto_delete: false, arguments: {x-queue-type: quorum}}]
settings: {heartbeat: 30, max-message-size: 16000000, tls-versions: [1.2, 1.3]}
podLabels: {team: messaging}
ingress: {enabled: true, host: mq.example.com, tlsSecret: console}
networkPolicy: {enabled: true, clients: [{podSelector: {}}]}
extraVolumes: [{name: spare, emptyDir: {}}]
extraVolumeMounts: [{name: spare, mountPath: /mnt}]
serviceMonitor: {enabled: true, labels: {release: prometheus}}
image: {pullSecrets: [registry]}
tolerations: [{key: brokers, operator: Exists}]
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: brokers, operator: Exists}]}}]
