#!/bin/bash
# machine.sh SCENARIO runs a scenario as PID 1 of new namespaces, with the functions below. Every root file
# system is an overlay on this machine's, so the machine is not modified. It needs root.
#   $WORK      an empty directory
#   $TREE      the repository
#   $PROGRAMS  amqpd and its links
#   $LICENSES  the file with the licence texts
#   $BUILD     the commands that build the image from the Dockerfile; they use run and copy
#   $CALLER_PATH  the test's own PATH, which may have Helm and the programs of Kubernetes
set -eu
umask 022
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
fail() { echo "FAILED: $*"; tail -n 15 "$WORK"/*.log 2>/dev/null; exit 1; }
# is WANT COMMAND… checks that the command prints WANT.
is() { local got; got=$("${@:2}" 2>&1) || true; [ "$got" = "$1" ] || fail "${*:2}: '$got', want '$1'"; }
# eventually COMMAND… retries the command until it succeeds, for up to a minute.
eventually() {
	local end=$((SECONDS + 60))
	until "$@" >"$WORK/last.log" 2>&1; do
		[ $SECONDS -lt $end ] || fail "timeout: $*"
		sleep 0.1
	done
}

mount -t tmpfs none "$WORK"
ip link set lo up
# overlay NAME [LOWER] mounts a root file system at $WORK/NAME.
overlay() {
	mkdir -p "$WORK/$1" "$WORK/$1.upper" "$WORK/$1.work"
	mount -t overlay none -o "lowerdir=${2:-/},upperdir=$WORK/$1.upper,workdir=$WORK/$1.work" "$WORK/$1" || exit 125
	mount -t proc none "$WORK/$1/proc"
	mount --rbind /dev "$WORK/$1/dev"
}
# bare NAME mounts an overlay and removes from it the files and users of any installed RabbitMQ or amqpd.
bare() {
	overlay "$1"
	local root=$WORK/$1
	rm -rf "$root"/{etc,var/lib,var/log,usr/lib,opt}/{rabbitmq,amqpd} "$root"/usr/{s,local/,}bin/{rabbitmq*,amqpd} "$root"/{data,bitnami,plugins}
	for file in passwd shadow group gshadow; do sed -i -E '/^(rabbitmq|amqpd):|^[^:]*:x:999:/d' "$root/etc/$file"; done
}

# imitate makes the image from this machine's files.
imitate() {
	bare image
	run() { chroot "$WORK/image" sh -c "$1"; }
	copy() { mkdir -p "$WORK/image$2" && cp -RP "$1" "$WORK/image$2"; }
	IMAGE_ENV=()
	eval "$BUILD"
	cmp "$LICENSES" "$WORK/image/usr/share/amqpd/LICENSES.txt" || fail "the image lacks the licence texts"
	umount -l "$WORK/image"
}
# build prepares the image and the network of the pods.
build() {
	imitate
	ip link add pods type bridge
	ip addr add 10.9.0.1/24 dev pods
	ip link set pods up
	echo "127.0.0.1 localhost" >"$WORK/hosts"
	: >"$WORK/resolv.conf"
}

declare -A NETWORK=() USER_OF POD_OF SERVER
# pod NAME [DNS NAME…] creates a network namespace with that host name. Addresses are assigned from 10.9.0.2 up.
pod() {
	local n=$((${#NETWORK[@]} + 2))
	unshare --net --uts sh -c 'hostname "$0"; : >"$1"; exec sleep infinity' "$1" "$WORK/$1.made" &
	NETWORK[$1]=$!
	eventually test -e "$WORK/$1.made"
	ip link add "to$n" master pods up type veth peer name eth0 netns "${NETWORK[$1]}"
	nsenter -t "${NETWORK[$1]}" --net sh -ec "ip link set lo up; ip addr add 10.9.0.$n/24 dev eth0; ip link set eth0 up"
	echo "10.9.0.$n $*" >>"$WORK/hosts"
	echo "multi on" >"$WORK/host.conf"
}
# container NAME POD USER:GROUP [OPTION…] makes a container of the image. An option is NAME=VALUE, a mount
# DIRECTORY-OR-FILE:PATH, or read-only. Missing directories are created world-writable, like a pod's volumes.
container() {
	local name=$1 root=$WORK/$1 option from to
	POD_OF[$name]=$2 USER_OF[$name]=$3
	overlay "$name" "$WORK/image.upper:/"
	printf '%s\n' "PATH=$PATH" "${IMAGE_ENV[@]}" >"$root.env"
	for option in "$WORK"/hosts:/etc/hosts "$WORK"/resolv.conf:/etc/resolv.conf "$WORK"/host.conf:/etc/host.conf "${@:4}"; do
		case $option in
		read-only) mount -o remount,bind,ro "$root" ;;
		*=*) echo "$option" >>"$root.env" ;;
		*)
			from=${option%%:*} to=$root${option#*:}
			[ -e "$from" ] || install -d -m 777 "$from"
			if [ -d "$from" ]; then mkdir -p "$to"; else install -D /dev/null "$to"; fi
			mount --bind "$from" "$to"
			;;
		esac
	done
}
# become CONTAINER COMMAND… replaces this shell by a command in the container.
become() {
	local variables
	mapfile -t variables <"$WORK/$1.env"
	exec nsenter -t "${NETWORK[${POD_OF[$1]}]}" --net --uts chroot --userspec="${USER_OF[$1]}" --groups= "$WORK/$1" env -i "${variables[@]}" "${@:2}"
}
# on CONTAINER COMMAND… runs a command without the entry point, as a probe, a hook or docker exec does.
on() { (become "$@"); }
# start CONTAINER runs the image's entry point and command. stop ends them as a container engine does.
start() {
	become "$1" docker-entrypoint.sh rabbitmq-server >>"$WORK/$1.log" 2>&1 &
	SERVER[$1]=$!
}
stop() { kill "${SERVER[$1]}" && wait "${SERVER[$1]}" || fail "$1 does not stop cleanly"; }

# api CONTAINER USER:PASSWORD METHOD PATH [BODY] sends a request to the management API.
api() { on "$1" curl -fsS --user "$2" -X "$3" -H 'Content-Type: application/json' "127.0.0.1:15672/api/$4" ${5:+-d "$5"}; }
# members CONTAINER USER:PASSWORD COUNT succeeds if COUNT nodes of the container's cluster are running.
members() { [ "$(api "$1" "$2" GET 'nodes?columns=running' | grep -o true | wc -l)" = "$3" ]; }
# publish CONTAINER USER:PASSWORD TYPE puts a persistent message into a new queue. kept succeeds if it is still there.
publish() {
	eventually api "$1" "$2" PUT queues/%2F/orders '{"durable":true,"arguments":{"x-queue-type":"'"$3"'"}}'
	is '{"routed":true}' api "$1" "$2" POST exchanges/%2F/amq.default/publish \
		'{"routing_key":"orders","payload":"the order","payload_encoding":"string","properties":{"delivery_mode":2}}'
}
kept() { api "$1" "$2" POST queues/%2F/orders/get '{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}' | grep -q 'the order'; }

. "$1"
