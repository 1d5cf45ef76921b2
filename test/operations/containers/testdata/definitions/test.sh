# Everything in the files exists. The password of ops is test12.
rabbitmqctl -q list_queues name arguments policy | sort
rabbitmqctl -q list_bindings source_name destination_name | sort
rabbitmqctl -q list_users | sort
rabbitmqctl -q authenticate_user ops test12
