# rabbitmqadmin is available to docker exec.
admin() { rabbitmqadmin -u app -p s3cret -V shop "$@"; }
admin declare exchange name=orders type=topic
admin declare queue name=new durable=true arguments='{"x-max-length":10}'
admin declare binding source=orders destination=new routing_key='new.*'
admin publish exchange=orders routing_key=new.1 payload=hello
admin --format=tsv get queue=new ackmode=ack_requeue_false | cut -f1,4
admin list queues name durable
admin delete queue name=new
admin delete queue name=new || echo "exit code $?"
rabbitmqadmin list queues || echo "exit code $?"
