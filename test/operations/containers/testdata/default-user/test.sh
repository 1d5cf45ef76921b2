# The application's user exists, and guest does not.
curl -s -u app:s3cret http://localhost:15672/api/whoami | jq -r .name
curl -s -o /dev/null -w '%{http_code}\n' -u guest:guest http://localhost:15672/api/whoami
rabbitmqctl -q list_users
rabbitmqctl -q list_permissions
