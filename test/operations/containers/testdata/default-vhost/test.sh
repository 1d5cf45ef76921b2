# One virtual host, which is not /.
rabbitmqctl -q list_vhosts
rabbitmqctl -q list_permissions -p shop
curl -s -u shop:shop -X PUT -d '{"durable":true}' -H 'content-type: application/json' -o /dev/null -w '%{http_code}\n' http://localhost:15672/api/queues/shop/orders
rabbitmqctl -q list_queues -p shop name durable
