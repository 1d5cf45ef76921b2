# A persistent message outlives the container.
api=http://guest:guest@localhost:15672/api
curl -s -X PUT -H 'content-type: application/json' -d '{"durable":true}' $api/queues/%2F/kept
curl -s -X POST -H 'content-type: application/json' $api/exchanges/%2F/amq.default/publish \
  -d '{"properties":{"delivery_mode":2},"routing_key":"kept","payload":"still here","payload_encoding":"string"}' | jq .routed
restart
rabbitmqctl -q list_queues name messages
curl -s -X POST -H 'content-type: application/json' $api/queues/%2F/kept/get -d '{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}' | jq -r '.[0].payload'
