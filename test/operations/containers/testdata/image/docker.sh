# Checks what Dockerfiles, entry points and compose files expect of RabbitMQ's image.
build
pod mq

container derived mq rabbitmq:rabbitmq
on derived sh -ec '
	echo x >"$RABBITMQ_HOME/plugins/a.ez"; test -e /plugins/a.ez
	echo "default_user = written" >/etc/rabbitmq/rabbitmq.conf
	echo "default_pass = late" >/etc/rabbitmq/conf.d/20-late.conf' || fail "the user rabbitmq cannot write plugins and settings"
start derived
eventually api derived written:late GET whoami
stop derived

# A container is replaced, and only its volume stays.
for volume in /var/lib/rabbitmq /var/lib/rabbitmq/mnesia /data /bitnami; do
	name=${volume##*/} login=guest:guest
	[ "$name" != bitnami ] || login=user:bitnami # the default of that image
	mkdir "$WORK/$name.volume" # belongs to root
	container "$name-1" mq 0:0 "$WORK/$name.volume:$volume"
	start "$name-1"
	eventually on "$name-1" rabbitmq-diagnostics -q check_running
	is 999 stat -c %u "/proc/${SERVER[$name-1]}"
	publish "$name-1" $login classic
	stop "$name-1"
	container "$name-2" mq 0:0 "$WORK/$name.volume:$volume"
	start "$name-2"
	eventually kept "$name-2" $login
	stop "$name-2"
done

# Data that an earlier image stored outside the volume, or under /bitnami despite the variable, is still found.
container both mq 0:0 "$WORK/rabbitmq.volume:/var/lib/rabbitmq" "$WORK/empty:/var/lib/rabbitmq/mnesia"
container named mq 0:0 "$WORK/bitnami.volume:/bitnami" RABBITMQ_MNESIA_DIR=/bitnami/rabbitmq/mnesia/rabbit@mq
for case in both=guest:guest named=user:bitnami; do
	name=${case%=*}
	start $name
	eventually kept $name ${case#*=}
	stop $name
done

container anybody mq 1234:1234
start anybody
eventually on anybody rabbitmq-diagnostics -q check_running
stop anybody
