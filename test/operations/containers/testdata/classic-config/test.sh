# Definitions are loaded through the management plugin's own key.
rabbitmqctl -q list_vhosts | sort
rabbitmqctl -q list_exchanges -p events name type | grep log
curl -s -u guest:guest http://localhost:15672/api/exchanges/events/log | jq -r .type
