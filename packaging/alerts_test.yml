# Each rule of alerts.yml must fire for the node "ill", and none for the node "well". Each series lasts half a
# day, with one sample a minute. promtool expands "5+2x9" to 5 and nine more values, each higher by 2.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="amqpd",instance="ill"}', values: 0x720}
      - {series: 'up{job="amqpd",instance="well"}', values: 1x720}
      - {series: 'rabbitmq_alarms_memory_used_watermark{instance="ill"}', values: 1x720}
      - {series: 'rabbitmq_alarms_memory_used_watermark{instance="well"}', values: 0x720}
      - {series: 'rabbitmq_process_resident_memory_bytes{instance="ill"}', values: 95x720}
      - {series: 'rabbitmq_process_resident_memory_bytes{instance="well"}', values: 50x720}
      - {series: 'rabbitmq_resident_memory_limit_bytes{instance="ill"}', values: 100x720}
      - {series: 'rabbitmq_resident_memory_limit_bytes{instance="well"}', values: 100x720}
      - {series: 'rabbitmq_disk_space_available_bytes{instance="ill"}', values: 2000-1x720}
      - {series: 'rabbitmq_disk_space_available_bytes{instance="well"}', values: 3000x720}
      - {series: 'rabbitmq_disk_space_available_limit_bytes{instance="ill"}', values: 500x720}
      - {series: 'rabbitmq_disk_space_available_limit_bytes{instance="well"}', values: 500x720}
      - {series: 'amqpd_log_disk_full{instance="ill"}', values: 1x720}
      - {series: 'amqpd_log_disk_full{instance="well"}', values: 0x720}
      - {series: 'amqpd_log_damage_total{instance="ill"}', values: 0+1x720}
      - {series: 'amqpd_log_damage_total{instance="well"}', values: 3x720}
      - {series: 'rabbitmq_process_open_fds{instance="ill"}', values: 90x720}
      - {series: 'rabbitmq_process_open_fds{instance="well"}', values: 9x720}
      - {series: 'rabbitmq_process_max_fds{instance="ill"}', values: 100x720}
      - {series: 'rabbitmq_process_max_fds{instance="well"}', values: 100x720}
      - {series: 'amqpd_queue_messages_backlog{instance="ill"}', values: 0+1000x720}
      - {series: 'amqpd_queue_messages_backlog{instance="well"}', values: 200000x720}
      - {series: 'amqpd_queue_messages_without_consumers{instance="ill"}', values: 5x720}
      - {series: 'amqpd_queue_messages_without_consumers{instance="well"}', values: 0x720}
      - {series: 'amqpd_queue_oldest_message_age_seconds{instance="ill"}', values: 0+60x720}
      - {series: 'amqpd_queue_oldest_message_age_seconds{instance="well"}', values: 9x720}
      - {series: 'amqpd_queue_oldest_unacked_age_seconds{instance="ill"}', values: 0+60x720}
      - {series: 'amqpd_queue_oldest_unacked_age_seconds{instance="well"}', values: 9x720}
      - {series: 'amqpd_queue_messages_discarded_total{instance="ill",reason="expired",dead_lettered="false"}', values: 0+9x720}
      - {series: 'amqpd_queue_messages_discarded_total{instance="well",reason="expired",dead_lettered="false"}', values: 9x720}
      - {series: 'amqpd_queue_paused{instance="ill"}', values: 1x720}
      - {series: 'amqpd_queue_paused{instance="well"}', values: 0x720}
      - {series: 'amqpd_stream_group_lag_seconds{instance="ill"}', values: 360x720}
      - {series: 'amqpd_stream_group_lag_seconds{instance="well"}', values: 9x720}
      - {series: 'amqpd_link_down{instance="ill"}', values: 1x720}
      - {series: 'amqpd_link_down{instance="well"}', values: 0x720}
      - {series: 'amqpd_vhost_stored_bytes{instance="ill",vhost="/"}', values: 90x720}
      - {series: 'amqpd_vhost_stored_bytes{instance="well",vhost="/"}', values: 5x720}
      - {series: 'amqpd_vhost_stored_bytes_limit{instance="ill",vhost="/"}', values: 100x720}
      - {series: 'amqpd_vhost_stored_bytes_limit{instance="well",vhost="/"}', values: 100x720}
      - {series: 'amqpd_vhost_publish_throttled_seconds_total{instance="ill",vhost="/"}', values: 0+55x720}
      - {series: 'amqpd_vhost_publish_throttled_seconds_total{instance="well",vhost="/"}', values: 0+1x720}
      - {series: 'rabbitmq_queue_messages_unacked{instance="ill"}', values: 200000x720}
      - {series: 'rabbitmq_queue_messages_unacked{instance="well"}', values: 200x720}
      - {series: 'rabbitmq_channel_messages_unroutable_dropped_total{instance="ill"}', values: 0+120x720}
      - {series: 'rabbitmq_channel_messages_unroutable_dropped_total{instance="well"}', values: 7x720}
      - {series: 'amqpd_queue_messages_requeued_total{instance="ill"}', values: 0+90x720}
      - {series: 'amqpd_queue_messages_requeued_total{instance="well"}', values: 0+10x720}
      - {series: 'rabbitmq_queue_messages_acked_total{instance="ill"}', values: 0+10x720}
      - {series: 'rabbitmq_queue_messages_acked_total{instance="well"}', values: 0+100x720}
      - {series: 'rabbitmq_connections_opened_total{instance="ill"}', values: 0+9000x720}
      - {series: 'rabbitmq_connections_opened_total{instance="well"}', values: 0+90x720}
      - {series: 'rabbitmq_auth_attempts_failed_total{instance="ill",protocol="amqp091"}', values: 0+90x720}
      - {series: 'rabbitmq_auth_attempts_failed_total{instance="well",protocol="amqp091"}', values: 0+9x720}
      - {series: 'amqpd_logging_lines_dropped_total{instance="ill"}', values: 0+1x720}
      - {series: 'amqpd_logging_lines_dropped_total{instance="well"}', values: 0x720}
      - {series: 'rabbitmq_io_sync_time_seconds_total{instance="ill"}', values: 0+12x720}
      - {series: 'rabbitmq_io_sync_time_seconds_total{instance="well"}', values: 0+1x720}
      - {series: 'rabbitmq_io_sync_ops_total{instance="ill"}', values: 0+100x720}
      - {series: 'rabbitmq_io_sync_ops_total{instance="well"}', values: 0+100x720}
      # A new certificate that lasts six days is in order. Health knows its lifetime, and reports the kind expiry in time.
      - {series: 'amqpd_certificate_expiry_timestamp_seconds{instance="well",use="amqp",file="a"}', values: 518400x720}
      - {series: 'amqpd_cluster_nodes{instance="ill",state="away"}', values: 1x720}
      - {series: 'amqpd_cluster_leader_known{instance="ill"}', values: 0x720}
      - {series: 'amqpd_cluster_leader_known{instance="well"}', values: 1x720}
      - {series: 'amqpd_cluster_nodes_unheard{instance="ill"}', values: 1x720}
      - {series: 'amqpd_cluster_nodes_unheard{instance="well"}', values: 0x720}
      - {series: 'amqpd_cluster_nodes_other_generation{instance="ill"}', values: 1x720}
      - {series: 'amqpd_cluster_queues_down{instance="ill"}', values: 4x720}
      - {series: 'amqpd_queue_copies{instance="ill",state="behind"}', values: 2x720}
      - {series: 'amqpd_queue_copies{instance="well",state="behind"}', values: 0x720}
      - {series: 'amqpd_queue_copies{instance="well",state="in_sync"}', values: 9x720}
      - {series: 'amqpd_cluster_committed_index{instance="ill"}', values: 5000x720}
      - {series: 'amqpd_cluster_committed_index{instance="well"}', values: 5000x720}
      - {series: 'amqpd_cluster_applied_index{instance="ill"}', values: 3000x720}
      - {series: 'amqpd_cluster_applied_index{instance="well"}', values: 5000x720}
      - {series: 'amqpd_backup_last_success_timestamp_seconds{instance="ill"}', values: 1x720}
      - {series: 'amqpd_backup_interval_seconds{instance="ill"}', values: 300x720}
      - {series: 'amqpd_standby_point_timestamp_seconds{instance="ill"}', values: 1x720}
      - {series: 'amqpd_standby_interval_seconds{instance="ill"}', values: 10x720}
      - {series: 'amqpd_standby_failing{instance="ill"}', values: 1x720}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing", instance="well"})
        eval_time: 12h
      - expr: count(count by (alertname) (ALERTS{alertstate="firing"}))
        eval_time: 12h
        exp_samples: [{value: 34}]
  # With both scrape jobs, an alert comes once and names its queue.
  - interval: 1m
    input_series:
      - {series: 'amqpd_queue_paused{job="amqpd",instance="n"}', values: 1x90}
      - {series: 'amqpd_queue_paused{job="amqpd-queues",instance="n",vhost="/",queue="orders"}', values: 1x90}
    alert_rule_test:
      - alertname: AmqpdQueuePaused
        eval_time: 90m
        exp_alerts:
          - exp_labels: {severity: warning, job: amqpd-queues, instance: "n", vhost: /, queue: orders}
            exp_annotations:
              summary: The queue orders (/) on n has been paused for an hour
              description: Resume it, if that was forgotten. The audit trail says who paused it.
  # The old messages of a delay queue are no backlog.
  - interval: 1m
    input_series:
      - {series: 'amqpd_queue_oldest_message_age_seconds{queue="delay"}', values: 7000x20}
      - {series: 'amqpd_queue_oldest_unacked_age_seconds{queue="delay"}', values: 0x20}
      - {series: 'amqpd_queue_messages_backlog{queue="delay"}', values: 0x20}
      - {series: 'amqpd_queue_oldest_message_age_seconds{queue="work"}', values: 7000x20}
      - {series: 'amqpd_queue_oldest_unacked_age_seconds{queue="work"}', values: 0x20}
      - {series: 'amqpd_queue_messages_backlog{queue="work"}', values: 5x20}
    promql_expr_test:
      - expr: count by (queue) (ALERTS{alertname="AmqpdOldMessage", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{queue="work"}', value: 1}]
  # The same holds with both scrape jobs, if no other queue of the node has an old message.
  - interval: 1m
    input_series:
      - {series: 'amqpd_queue_oldest_message_age_seconds{job="amqpd",instance="n"}', values: 0x20}
      - {series: 'amqpd_queue_oldest_message_age_seconds{job="amqpd-queues",instance="n",queue="delay"}', values: 7000x20}
      - {series: 'amqpd_queue_oldest_unacked_age_seconds{job="amqpd-queues",instance="n",queue="delay"}', values: 0x20}
      - {series: 'amqpd_queue_messages_backlog{job="amqpd-queues",instance="n",queue="delay"}', values: 0x20}
    alert_rule_test:
      - alertname: AmqpdOldMessage
        eval_time: 10m
  # All nodes report a finding, which fires once.
  - interval: 1m
    input_series:
      - {series: 'amqpd_findings{instance="a",kind="limit",severity="critical"}', values: 1x20}
      - {series: 'amqpd_findings{instance="b",kind="limit",severity="critical"}', values: 1x20}
      - {series: 'amqpd_findings{instance="a",kind="expiry",severity="warning"}', values: 1x20}
      - {series: 'amqpd_findings{instance="a",kind="draining",severity="info"}', values: 1x20}
    promql_expr_test:
      - expr: count by (kind) (ALERTS{alertname=~"AmqpdCriticalFinding|AmqpdFinding", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{kind="limit"}', value: 1}]
      - expr: count by (kind) (ALERTS{alertname=~"AmqpdCriticalFinding|AmqpdFinding", alertstate="firing"})
        eval_time: 18m
        exp_samples: [{labels: '{kind="limit"}', value: 1}, {labels: '{kind="expiry"}', value: 1}]
  # A backup is late after two intervals, or after a day if it has no interval. Without backups nothing is late.
  - interval: 1m
    input_series:
      - {series: 'amqpd_backup_last_success_timestamp_seconds{broker_cluster="loop"}', values: 1x1700}
      - {series: 'amqpd_backup_interval_seconds{broker_cluster="loop"}', values: 300x1700}
      - {series: 'amqpd_backup_last_success_timestamp_seconds{broker_cluster="timer"}', values: 1x1700}
      - {series: 'amqpd_backup_last_success_timestamp_seconds{broker_cluster="fresh"}', values: 1+60x1700}
      - {series: 'up{job="amqpd",broker_cluster="never"}', values: 1x1700}
    promql_expr_test:
      - expr: count by (broker_cluster) (ALERTS{alertname="AmqpdBackupOld", alertstate="firing"})
        eval_time: 30m
      - expr: count by (broker_cluster) (ALERTS{alertname="AmqpdBackupOld", alertstate="firing"})
        eval_time: 25h
        exp_samples: [{labels: '{broker_cluster="loop"}', value: 1}]
      - expr: count by (broker_cluster) (ALERTS{alertname="AmqpdBackupOld", alertstate="firing"})
        eval_time: 27h
        exp_samples: [{labels: '{broker_cluster="loop"}', value: 1}, {labels: '{broker_cluster="timer"}', value: 1}]
  # A standby is missed when its point stops moving, or if it never gets one. Reports that come once a minute are in time.
  - interval: 1m
    input_series:
      - {series: 'amqpd_standby_point_timestamp_seconds{standby="well",instance="a"}', values: 0+60x30}
      - {series: 'amqpd_standby_interval_seconds{standby="well",instance="a"}', values: 10x30}
      - {series: 'amqpd_standby_failing{standby="well",instance="a"}', values: 0 1 1 0x27}
      - {series: 'amqpd_standby_point_timestamp_seconds{standby="stopped",instance="a"}', values: 0+60x10 600x19}
      - {series: 'amqpd_standby_point_timestamp_seconds{standby="stopped",instance="b"}', values: 0+60x10 600x19}
      - {series: 'amqpd_standby_interval_seconds{standby="stopped",instance="a"}', values: 10x30}
      - {series: 'amqpd_standby_point_timestamp_seconds{standby="hourly",instance="a"}', values: 1x30}
      - {series: 'amqpd_standby_interval_seconds{standby="hourly",instance="a"}', values: 3600x30}
      - {series: 'amqpd_standby_point_timestamp_seconds{standby="full",instance="a"}', values: 0x30}
      - {series: 'amqpd_standby_interval_seconds{standby="full",instance="a"}', values: 10x30}
      - {series: 'amqpd_standby_failing{standby="full",instance="a"}', values: 1x30}
    promql_expr_test:
      - expr: count by (standby) (ALERTS{alertname=~"AmqpdStandby.*", alertstate="firing"})
        eval_time: 14m
        exp_samples: [{labels: '{standby="full"}', value: 2}]
      - expr: count by (standby) (ALERTS{alertname=~"AmqpdStandby.*", alertstate="firing"})
        eval_time: 17m
        exp_samples: [{labels: '{standby="full"}', value: 2}, {labels: '{standby="stopped"}', value: 1}]
