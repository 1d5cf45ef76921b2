# A starting set of Prometheus alerts. Add this file to rule_files. The rules assume that the
# job that scrapes the nodes is named amqpd. If another job scrapes figures per queue, an alert names the
# queue, and `or on (instance)` leaves out the one for its whole node. The optional target label
# broker_cluster keeps several clusters apart.
groups:
  - name: amqpd
    rules:
      - alert: AmqpdDown
        expr: up{job="amqpd"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "Start the node, or check its log. In a cluster, the Cluster page of another node shows which queues are affected."
      - alert: AmqpdPublishersBlocked
        expr: rabbitmq_alarms_memory_used_watermark == 1 or rabbitmq_alarms_free_disk_space_watermark == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Publishers on {{ $labels.instance }} are blocked"
          description: "Memory or disk is over its limit: consume messages, free space, or raise the limit."
      - alert: AmqpdMemoryNearAlarm
        expr: rabbitmq_process_resident_memory_bytes / rabbitmq_resident_memory_limit_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses 90 % of its memory limit"
          description: "Publishers are blocked at the limit. Look for long queues and many connections."
      - alert: AmqpdDiskFullWithinADay
        expr: predict_linear(rabbitmq_disk_space_available_bytes[6h], 86400) < rabbitmq_disk_space_available_limit_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: "Free some disk space, or consume the growing backlog."
      - alert: AmqpdDiskFull
        expr: amqpd_log_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is out of disk space"
          description: "No persistent message is confirmed until space is freed."
      - alert: AmqpdDamage
        expr: increase(amqpd_log_damage_total[1h]) > 0 or increase(amqpd_messages_damaged_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found damaged data on its disk"
          description: "The node's log names the files and offsets. Replace the disk."
      - alert: AmqpdFilesRunOut
        expr: rabbitmq_process_open_fds / rabbitmq_process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses most of its file descriptors"
          description: "Raise LimitNOFILE, or look for leaked connections."
      - alert: AmqpdBacklogGrows
        expr: >-
          deriv(amqpd_queue_messages_backlog{queue!=""}[30m]) > 10 and amqpd_queue_messages_backlog{queue!=""} > 100000
          or on (instance) deriv(amqpd_queue_messages_backlog[30m]) > 10 and amqpd_queue_messages_backlog > 100000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The backlog{{ with $labels.queue }} in {{ . }} ({{ $labels.vhost }}){{ end }} on {{ $labels.instance }} is growing"
          description: "Add consumers, or make them faster. The Health page names the queues."
      - alert: AmqpdMessagesWithoutConsumers
        expr: >-
          amqpd_queue_messages_without_consumers{queue!=""} > 0
          or on (instance) amqpd_queue_messages_without_consumers > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}The queue {{ . }} ({{ $labels.vhost }}){{ else }}A queue{{ end }} on {{ $labels.instance }} has messages but no consumers"
          description: "Start its consumers, or redrive its dead letters. The Health page names the queue."
      - alert: AmqpdOldMessage
        expr: >-
          amqpd_queue_oldest_message_age_seconds{queue!=""} > 3600
          unless (amqpd_queue_messages_backlog == 0 and amqpd_queue_oldest_unacked_age_seconds == 0)
          or on (instance) amqpd_queue_oldest_message_age_seconds{queue=""} > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message{{ with $labels.queue }} in {{ . }} ({{ $labels.vhost }}){{ end }} on {{ $labels.instance }} has waited for over an hour"
          description: "Its queue's consumers are too slow or missing, or its delivery rate is too low. The Health page names the queue."
      - alert: AmqpdHungConsumer
        expr: >-
          amqpd_queue_oldest_unacked_age_seconds{queue!=""} > 900
          or on (instance) amqpd_queue_oldest_unacked_age_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A consumer has held a message{{ with $labels.queue }} in {{ . }} ({{ $labels.vhost }}){{ end }} on {{ $labels.instance }} for over 15 minutes"
          description: "The queue's page lists that consumer first. Closing its connection requeues the message."
      - alert: AmqpdMessagesDropped
        expr: >-
          rate(amqpd_queue_messages_discarded_total{queue!="",dead_lettered="false",reason!="duplicate"}[5m]) > 0
          or on (instance) rate(amqpd_queue_messages_discarded_total{dead_lettered="false",reason!="duplicate"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}The queue {{ . }} ({{ $labels.vhost }}){{ else }}A queue{{ end }} on {{ $labels.instance }} keeps discarding messages: {{ $labels.reason }}"
          description: "They are not dead-lettered. Add consumers, raise the limit, the TTL or the delivery rate, or set a dead-letter exchange."
      - alert: AmqpdQueuePaused
        expr: >-
          amqpd_queue_paused{queue!=""} > 0
          or on (instance) amqpd_queue_paused > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}The queue {{ . }} ({{ $labels.vhost }}){{ else }}A queue{{ end }} on {{ $labels.instance }} has been paused for an hour"
          description: "Resume it, if that was forgotten. The audit trail says who paused it."
      - alert: AmqpdGroupLags
        expr: >-
          amqpd_stream_group_lag_seconds{queue!=""} > 300
          or on (instance) amqpd_stream_group_lag_seconds > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A stream's group{{ with $labels.queue }} in {{ . }} ({{ $labels.vhost }}){{ end }} on {{ $labels.instance }} is over five minutes behind"
          description: "Start or speed up its consumer before retention deletes what it has not read."
      - alert: AmqpdLinkDown
        expr: amqpd_link_down > 0 or amqpd_link_blocked > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A shovel or federation link on {{ $labels.instance }} moves no messages"
          description: "The Links page has its last error."
      - alert: AmqpdVhostNearQuota
        expr: sum by (broker_cluster, vhost) (amqpd_vhost_stored_bytes) > 0.9 * max by (broker_cluster, vhost) (amqpd_vhost_stored_bytes_limit)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The virtual host {{ $labels.vhost }} uses 90 % of its max-stored-bytes"
          description: "Its publishers are blocked at the limit. Consume or delete messages, or raise the limit."
      - alert: AmqpdVhostThrottled
        expr: rate(amqpd_vhost_publish_throttled_seconds_total[5m]) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Publishers in the virtual host {{ $labels.vhost }} are held back by its quota"
          description: "They send more than it allows. Nothing is lost."
      - alert: AmqpdUnsettled
        expr: rabbitmq_queue_messages_unacked > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Consumers of {{ $labels.instance }} hold many unacknowledged messages"
          description: "The consumers do not acknowledge, or their prefetch is too large."
      - alert: AmqpdUnroutable
        expr: rate(rabbitmq_channel_messages_unroutable_dropped_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages published to {{ $labels.instance }} are unroutable"
          description: "The messages are dropped. A binding is missing, or a routing key is wrong."
      - alert: AmqpdRedeliveryLoop
        expr: rate(amqpd_queue_messages_requeued_total[5m]) > rate(rabbitmq_queue_messages_acked_total[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Consumers return more messages than they acknowledge on {{ $labels.instance }}"
          description: "They requeue them, or end before they acknowledge. amqpd ctl health names a queue in which one message keeps coming back."
      - alert: AmqpdConnectionChurn
        expr: rate(rabbitmq_connections_opened_total[5m]) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} connect a hundred times a second"
          description: "Make the clients reuse their connections."
      - alert: AmqpdFailedLogins
        expr: rate(rabbitmq_auth_attempts_failed_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Logins to {{ $labels.instance }} keep failing"
          description: "A password has changed, or someone is guessing passwords. The audit log has the addresses."
      - alert: AmqpdLogIncomplete
        expr: increase(amqpd_logging_lines_dropped_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has dropped log lines"
          description: "Lines were logged faster than they could be written."
      - alert: AmqpdSlowDisk
        expr: rate(rabbitmq_io_sync_time_seconds_total[5m]) / rate(rabbitmq_io_sync_ops_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A disk sync on {{ $labels.instance }} takes more than 100 ms"
          description: "Publisher confirms are delayed by the same amount."
  - name: amqpd-cluster
    rules:
      - alert: AmqpdNodeAway
        expr: max by (broker_cluster) (amqpd_cluster_nodes{state="away"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A node of the cluster is down"
          description: "The Cluster page names the node and the affected queues."
      - alert: AmqpdNoClusterLeader
        expr: amqpd_cluster_leader_known == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the cluster"
          description: "Declares, deletes and failovers are impossible on this node. Start the missing nodes, or fix the network."
      - alert: AmqpdPartition
        expr: amqpd_cluster_nodes_unheard > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} nodes of the cluster"
          description: "Fix the network. The nodes reconnect automatically."
      - alert: AmqpdQueuesDown
        expr: max by (broker_cluster) (amqpd_cluster_queues_down) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queues are unavailable"
          description: "Their node is down, and they have no in-sync replica. They return with the node."
      - alert: AmqpdCopiesBehind
        expr: amqpd_queue_copies{state="behind"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are out of sync"
          description: "These replicas cannot become leader. Check the node's disk and network."
      - alert: AmqpdGenerationsDiffer
        expr: max by (broker_cluster) (amqpd_cluster_nodes_other_generation) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The nodes differ in the setting rabbitmq-generation"
          description: "A queue's defaults depend on its leader. Set the same generation on all nodes."
      - alert: AmqpdBehindTheCluster
        expr: amqpd_cluster_committed_index - amqpd_cluster_applied_index > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lags behind the Raft log"
          description: "Definitions that were changed on other nodes reach this node late."
      # A timer or CronJob is taken to run daily. Where no scheduled backup was ever made, the metrics are absent.
      - alert: AmqpdCriticalFinding
        expr: max by (broker_cluster, kind) (amqpd_findings{severity="critical"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Health has a critical finding of the kind {{ $labels.kind }}"
          description: "Run amqpd ctl health, or open Health in the console."
      - alert: AmqpdFinding
        expr: max by (broker_cluster, kind) (amqpd_findings{severity="warning"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Health has a warning of the kind {{ $labels.kind }}"
          description: "Run amqpd ctl health, or open Health in the console. Mute the finding if it is intended."
      - alert: AmqpdBackupOld
        expr: >-
          time() - max by (broker_cluster) (amqpd_backup_last_success_timestamp_seconds)
          > (2 * max by (broker_cluster) (amqpd_backup_interval_seconds) + 1800
          or 0 * max by (broker_cluster) (amqpd_backup_last_success_timestamp_seconds) + 26 * 3600)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last good backup is too old"
          description: "Read the log of amqpd backup, and check the space on its volume."
      # The nodes have these metrics from a standby's reports, and keep them when the standby stops. A standby serves them too.
      - alert: AmqpdStandbyBehind
        expr: >-
          time() - max by (broker_cluster, standby, id) (amqpd_standby_point_timestamp_seconds)
          > 2 * max by (broker_cluster, standby, id) (amqpd_standby_interval_seconds) + 180
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby on {{ $labels.standby }} has no recent complete point"
          description: "It has stopped, fails or is behind. Run amqpd standby status there, and read its log."
      - alert: AmqpdStandbyFailing
        expr: max by (broker_cluster, standby, id) (amqpd_standby_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby on {{ $labels.standby }} reports an error"
          description: "Run amqpd standby status there, and check the space on its volume."
