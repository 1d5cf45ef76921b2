# A worker that starts once the broker is healthy finds it fully started.
rabbitmq-diagnostics -q check_local_alarms | sed "s/$(hostname)/HOST/"
rabbitmqctl await_startup
curl -s -u user:bitnami http://localhost:15672/api/healthchecks/node | jq -r .status
curl -s -u user:bitnami 'http://localhost:15672/api/aliveness-test/%2F' | jq -r .status
rabbitmq-plugins -q is_enabled rabbitmq_management | sed "s/$(hostname)/HOST/"
