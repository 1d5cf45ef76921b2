# The services of packaging/compose.yaml. $MANIFEST has one call of service for each.
build
cd "$WORK" # named volumes are directories here
login=guest:guest
declare -A HEALTH

# service NAME HOSTNAME HEALTH OPTION… starts a new container of a service on its volume.
service() {
	[ -n "${NETWORK[$2]:-}" ] || pod "$2" "$1"
	container "$1$generation" "$2" 0:0 "${@:4}"
	HEALTH[$1]=$3
	start "$1$generation"
}
# up GENERATION does what `docker compose up --wait` does.
up() {
	generation=$1
	eval "$MANIFEST"
	for name in "${!HEALTH[@]}"; do eventually on "$name$1" sh -c "${HEALTH[$name]}"; done
	eventually members "node1$1" $login 3
}

up a
publish node1a $login quorum
kill -9 "${SERVER[node1a]}"
eventually kept node2a $login
stop node2a
stop node3a
up b
eventually kept node1b $login
