# A provisioning script runs against a new broker, and then again by mistake.
for _ in first second; do
  rabbitmqctl add_vhost shop
  rabbitmqctl add_user app s3cret || echo "exit code $?"
  rabbitmqctl set_user_tags app management
  rabbitmqctl set_permissions -p shop app '.*' '.*' '.*'
  rabbitmqctl set_policy -p shop ttl '^tmp\.' '{"message-ttl":60000}' --apply-to queues
done
rabbitmqctl change_password app n3w
rabbitmqctl authenticate_user app n3w
rabbitmqctl delete_user guest
rabbitmqctl list_users
rabbitmqctl list_permissions -p shop
rabbitmqctl list_policies -p shop
# What Puppet and Ansible ask at every run.
for password in n3w s3cret; do
  rabbitmqctl eval "rabbit_access_control:check_user_pass_login(list_to_binary(\"app\"), list_to_binary(\"$password\"))." | grep -oE '^\{(ok|refused)'
done
for action in drain revive; do
  rabbitmq-upgrade -q $action >/dev/null
  rabbitmq-diagnostics -q status --formatter json | grep -oE '"is_under_maintenance":[a-z]+'
done
