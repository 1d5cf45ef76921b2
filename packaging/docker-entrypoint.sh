#!/bin/sh
# The entry point of the image. Depending on its arguments it starts a node (no arguments, or flags), runs an
# amqpd command, or runs any other program.
set -e

case "${1:-}" in
-h | --help | --version) set -- amqpd "$@" ;;
'' | -*) set -- rabbitmq-server "$@" ;;
*/*) ;;
# A word that names no program is a command of amqpd, which also answers a misspelt one.
*) which "$1" >/dev/null || set -- amqpd "$@" ;;
esac

# starts_node COMMAND… succeeds if the command runs the broker.
starts_node() {
	case "$1 ${2:-}" in
	'rabbitmq-server config') return 1 ;;
	'rabbitmq-server '* | 'amqpd serve' | 'amqpd rabbitmq-server' | 'amqpd ' | 'amqpd -'*) return 0 ;;
	*) return 1 ;;
	esac
}

# mounted DIRECTORY succeeds if a named volume or a host directory is mounted there. Anonymous volumes, whose
# names are 64 hexadecimal digits, do not count.
mounted() { grep " $1 " /proc/self/mountinfo | grep -qvE "/[0-9a-f]{64}(/_data)? $1 "; }

# default NAME FILE sets the variable NAME to FILE, if the file exists and the variable is unset.
default() { [ ! -e "$2" ] || printenv "$1" >/dev/null || export "$1=$2"; }

# Earlier images kept their data in /data. Use that directory if it has data or is a mounted volume.
if [ -e /data/FORMAT ] || mounted /data; then
	export AMQPD_DATA_DIR="${AMQPD_DATA_DIR:-/data}"
fi

# Bitnami's image has its volumes and files under /bitnami. Its chart sets the data directory with
# RABBITMQ_MNESIA_DIR, and makes the root file system read-only.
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
	# Bitnami's image has no defaults in conf.d, so this image's defaults must not override the mounted file.
	[ ! -e $conf/rabbitmq.conf ] || export RABBITMQ_CONFIG_FILES="${RABBITMQ_CONFIG_FILES:-$conf/conf.d}"
	run=/opt/bitnami/rabbitmq/var/lib/rabbitmq
	[ ! -d $run ] || export RABBITMQ_PID_FILE="${RABBITMQ_PID_FILE:-$run/pid}"
	[ ! -d /docker-entrypoint-initdb.d ] || echo "amqpd: the scripts in /docker-entrypoint-initdb.d are not run" >&2
fi

# The cluster operator and many compose files persist only /var/lib/rabbitmq/mnesia. In that case the data
# goes there, with a symlink at the default path, where commands look for it. Existing data at the default
# path is not moved.
usual=/var/lib/rabbitmq/amqpd kept=/var/lib/rabbitmq/mnesia
if [ -z "${AMQPD_DATA_DIR:-}${RABBITMQ_MNESIA_DIR:-}${RABBITMQ_MNESIA_BASE:-}" ] && { [ -L $usual ] || grep -q " $kept " /proc/self/mountinfo; }; then
	if [ -L $usual ] || [ ! -e $usual ]; then
		mkdir -p $kept/amqpd
		[ -L $usual ] || ln -s mnesia/amqpd $usual
	else
		echo "amqpd: the data is in $usual, outside the volume at $kept; stop the node and move that folder into the volume" >&2
	fi
fi

# Mounted directories may belong to any user. Take ownership of them for the node, then drop root privileges.
# Other commands run as under `docker exec`, and change no owner, because a running node may share the volume.
if starts_node "$@" && [ "$(id -u)" = 0 ]; then
	for folder in /var/lib/rabbitmq /var/log/rabbitmq /data $bitnami "${RABBITMQ_MNESIA_DIR:-}" "${RABBITMQ_MNESIA_BASE:-}"; do
		[ ! -d "$folder" ] || find "$folder" ! -user rabbitmq -exec chown -h rabbitmq:rabbitmq {} +
	done
	# Alpine's setpriv cannot change the user.
	! command -v su-exec >/dev/null || exec su-exec rabbitmq "$@"
	exec setpriv --reuid=rabbitmq --regid=rabbitmq --init-groups "$@"
fi
exec "$@"
