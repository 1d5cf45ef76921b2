# Definitions are loaded through an Erlang command-line argument.
rabbitmqctl -q list_vhosts | sort
rabbitmqctl -q list_exchanges -p jobs name type | grep run
