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
