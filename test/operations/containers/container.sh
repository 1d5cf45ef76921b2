#!/bin/bash
# container.sh SETUP PROGRAMS HOSTNAME HEALTH runs one setup as PID 1 of new namespaces. SETUP is the
# directory with test.sh, and PROGRAMS the directory with the broker's commands. Each line of $MOUNTS
# is a bind mount: the source, a tab, and the target.
setup=$1 health=$4
export PATH=$2:$PATH HOME=/var/lib/rabbitmq LOG=/mnt/container.log
ip link set lo up
hostname "$3"
# own DIRECTORY hides the machine's directory behind an empty one.
own() { mkdir -p "$1" && mount -t tmpfs tmpfs "$1" || exit 125; }
for folder in /mnt /etc/rabbitmq /var/lib/rabbitmq /var/log/rabbitmq; do own "$folder"; done
echo "127.0.0.1 localhost $3" >/mnt/hosts && mount --bind /mnt/hosts /etc/hosts
# As in the official image.
mkdir -p /etc/rabbitmq/conf.d
printf 'loopback_users.guest = false\nlog.console = true\n' >/etc/rabbitmq/conf.d/10-defaults.conf
echo '[rabbitmq_management,rabbitmq_prometheus].' >/etc/rabbitmq/enabled_plugins
while IFS=$'\t' read -r here there; do
	[ -n "$here" ] || continue
	case $there in /etc/rabbitmq/*) ;; *) own "$(dirname "$there")" ;; esac
	cp -r "$here" "$there"
done <<<"$MOUNTS"

up() {
	rabbitmq-server >"$LOG" 2>&1 &
	server=$!
	for _ in $(seq 600); do
		kill -0 "$server" 2>/dev/null || break
		grep -q 'Server startup complete' "$LOG" && sh -c "$health" >/mnt/health 2>&1 && return
		sleep 0.1
	done
	cat "$LOG" /mnt/health >&2
	exit 124
}
# restart stops the broker and starts it again on the same volumes.
restart() {
	rabbitmqctl -q stop >/dev/null
	wait "$server"
	up
}
up
cd /mnt && . "$setup/test.sh"
