# A test suite resets the broker between two tests.
rabbitmqctl -q add_vhost left
rabbitmqctl stop_app
rabbitmqctl reset 2>/dev/null
rabbitmqctl start_app
rabbitmqctl await_startup
rabbitmqctl list_vhosts
rabbitmqctl -q list_users
