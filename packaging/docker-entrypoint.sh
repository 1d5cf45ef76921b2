#!/bin/sh
# What a container of amqpd runs: a node, with settings that begin with a dash; a command of
# amqpd's; or any program.
set -e

case "${1:-}" in
'' | -*) set -- rabbitmq-server "$@" ;;
config) set -- rabbitmq-server "$@" ;;
serve | check | ctl | migrate | version) set -- amqpd "$@" ;;
esac

# mounted FOLDER tells whether a volume with a name, or a folder of the host, is mounted there.
# A volume without a name has 64 hexadecimal digits.
mounted() { grep " $1 " /proc/self/mountinfo | grep -qvE "/[0-9a-f]{64}(/_data)? $1 "; }

# default NAME FILE sets a variable to a file that exists, unless the variable is set.
default() { [ ! -e "$2" ] || printenv "$1" >/dev/null || export "$1=$2"; }

# Earlier images kept their data in /data. It stays there, and goes there where something is mounted.
if [ -e /data/FORMAT ] || mounted /data; then
	export AMQPD_DATA_DIR="${AMQPD_DATA_DIR:-/data}"
fi

# Volumes and files of Bitnami's image are mounted below /bitnami. Its chart names the folder for data
# in RABBITMQ_MNESIA_DIR, and makes the root file system read-only.
bitnami=/bitnami/rabbitmq/mnesia
if [ -d /bitnami ]; then
	if [ -z "${RABBITMQ_MNESIA_DIR:-}" ] || [ -e $bitnami/amqpd/FORMAT ]; then
		mkdir -p $bitnami
		export AMQPD_DATA_DIR="${AMQPD_DATA_DIR:-$bitnami/amqpd}"
	fi
	conf=/bitnami/rabbitmq/conf
	default RABBITMQ_CONFIG_FILE $conf/rabbitmq.conf
	default RABBITMQ_CONFIG_FILES $conf/custom.conf
	default RABBITMQ_ADVANCED_CONFIG_FILE $conf/advanced.config
	default RABBITMQ_CONF_ENV_FILE $conf/rabbitmq-env.conf
	default RABBITMQ_ENABLED_PLUGINS_FILE $conf/enabled_plugins
	# That image has no defaults in conf.d, and those of this one must not override the file.
	[ ! -e $conf/rabbitmq.conf ] || export RABBITMQ_CONFIG_FILES="${RABBITMQ_CONFIG_FILES:-$conf/conf.d}"
	run=/opt/bitnami/rabbitmq/var/lib/rabbitmq
	[ ! -d $run ] || export RABBITMQ_PID_FILE="${RABBITMQ_PID_FILE:-$run/pid}"
	[ ! -d /docker-entrypoint-initdb.d ] || echo "amqpd: the scripts in /docker-entrypoint-initdb.d are not run" >&2
fi

# The cluster operator, and many a compose file, keep only /var/lib/rabbitmq/mnesia. The data goes there, behind a
# link in its usual place, where commands look for it. Data that is in the usual place already stays.
usual=/var/lib/rabbitmq/amqpd kept=/var/lib/rabbitmq/mnesia
if [ -z "${AMQPD_DATA_DIR:-}${RABBITMQ_MNESIA_DIR:-}${RABBITMQ_MNESIA_BASE:-}" ] && { [ -L $usual ] || grep -q " $kept " /proc/self/mountinfo; }; then
	if [ -L $usual ] || [ ! -e $usual ]; then
		mkdir -p $kept/amqpd
		[ -L $usual ] || ln -s mnesia/amqpd $usual
	else
		echo "amqpd: the data is in $usual, outside the volume at $kept; stop the node and move that folder into the volume" >&2
	fi
fi

# What is mounted belongs to whoever made it. A node does not run as root.
case "$1" in
rabbitmq-server | amqpd)
	if [ "$(id -u)" = 0 ]; then
		for folder in /var/lib/rabbitmq /var/log/rabbitmq /data $bitnami "${RABBITMQ_MNESIA_DIR:-}" "${RABBITMQ_MNESIA_BASE:-}"; do
			[ ! -d "$folder" ] || find "$folder" ! -user rabbitmq -exec chown -h rabbitmq:rabbitmq {} +
		done
		# The setpriv of Alpine cannot change the user.
		! command -v su-exec >/dev/null || exec su-exec rabbitmq "$@"
		exec setpriv --reuid=rabbitmq --regid=rabbitmq --init-groups "$@"
	fi
	;;
esac
exec "$@"
