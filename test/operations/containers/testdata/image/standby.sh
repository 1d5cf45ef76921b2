# A standby in the image, as the chart runs it: user 999, a read-only root, and the primary's URL in a variable. The command goes
# through the entry point, as with docker run. The primary is told of the standby, and a restore from its directory refills a queue.
build
login=admin:secret url=http://admin:secret@primary:15672
pod primary
pod standby-b
container node primary 0:0 RABBITMQ_DEFAULT_USER=admin RABBITMQ_DEFAULT_PASS=secret
start node
publish node $login classic

container standby standby-b 999:999 "$WORK/points:/standby" "AMQPD_URL=$url" read-only
become standby docker-entrypoint.sh standby run /standby/points --metrics-listen=:15693 >>"$WORK/standby.log" 2>&1 &
SERVER[standby]=$!
reported() { api node $login GET standbys | grep -q "\"name\":\"standby-b\".*\"state\":\"$1\""; }
eventually reported current
on node curl -fsS standby-b:15693/metrics | grep '^amqpd_standby_point_messages{.*standby="standby-b"} 1$' || fail "the standby's metrics lack the point"
on node curl -fsS 127.0.0.1:15692/metrics | grep '^amqpd_standby_failing{standby="standby-b",.*} 0$' || fail "the node's metrics lack the standby"

before=$(date -u +%Y-%m-%dT%H:%M:%S.%3NZ)
on standby amqpd queue purge orders --yes || fail "the purge has failed"
on standby amqpd restore /standby/points --at "$before" --queue orders --append --url "$url" || fail "the restore has failed"
kept node $login || fail "the messages are not back"

stop standby
reported stopped || fail "the primary does not know that the standby has stopped"
is 1 sh -c 'echo "$0" | grep -o "standby\.add\|internal_imported_standby" | wc -l' "$(api node $login GET audit)"
stop node
