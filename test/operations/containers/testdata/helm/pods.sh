# The chart's pods go through the scenario of the StatefulSet, and must then show what their values ask for.
mkdir "$WORK/tls"
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout "$WORK/tls/tls.key" -out "$WORK/tls/tls.crt" 2>/dev/null
cp "$WORK/tls/tls.crt" "$WORK/tls/ca.crt"
chmod a+r "$WORK"/tls/*
# Before Kubernetes 1.35, the variable with the pod's zone is empty.
if [[ $MANIFEST == *variant=zoneless ]]; then MANIFEST=${MANIFEST//'$(POD_ZONE)'/}; fi
. testdata/image/statefulset.sh

on 0c rabbitmq-diagnostics -q ping
for port in "${ports[@]}"; do on 0c bash -c ": </dev/tcp/127.0.0.1/$port" || fail "port $port is closed"; done
if [ "$variant" = cluster ]; then
	eventually on 0c sh -c 'rabbitmq-diagnostics check_zone_loss | grep "any one of 3 zones"'
	on 0c curl -fsS --cacert /etc/amqpd/tls/ca.crt --user $login https://localhost:15671/api/queues/%2F/defined
fi
