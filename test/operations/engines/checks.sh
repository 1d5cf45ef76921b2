# The functions with which scenarios wait, check, and keep a ledger.

say() {
	echo "== $*"
	echo "   $*" >&3
}

# fail TEXT ends the scenario, and shows the end of its log and the calls that led here.
fail() {
	local frame=0
	trap - ERR
	tail -n 8 /var/log/scenario.log | cut -c 1-300 >&3
	say "FAILED: $*"
	while caller $frame >&3; do
		frame=$((frame + 1))
	done
	exit 1
}

# eventually SECONDS COMMAND… repeats the command until it succeeds.
eventually() {
	local end=$((SECONDS + $1))
	until "${@:2}" >"$WORK/last.log" 2>&1; do
		if [ $SECONDS -ge $end ]; then
			cat "$WORK/last.log"
			fail "not within $1 s: ${*:2}"
		fi
		sleep 1
	done
}

# prints PATTERN COMMAND… succeeds if the command succeeds, and a line of its output matches.
prints() {
	local output code=0
	output=$("${@:2}" 2>&1) || code=$?
	echo "$output"
	[ $code = 0 ] && grep -qE -- "$1" <<<"$output"
}

# refuses PATTERN COMMAND… succeeds if the command fails, and a line of its output matches.
refuses() {
	local output code=0
	output=$("${@:2}" 2>&1) || code=$?
	echo "$output"
	[ $code != 0 ] && grep -qE -- "$1" <<<"$output"
}

# daemon PROGRAM ARGUMENT… starts a program in the background, with a log of its own.
daemon() {
	"$@" >>"/var/log/$1.log" 2>&1 </dev/null 3>&- &
}

# A scenario has one ledger. The publisher writes down each confirm, and check_ledger looks for each confirmed message.
LEDGER=$WORK/ledger

ledger() {
	/usr/bin/python3 "$HERE/ledger.py" "$1" "$LEDGER" "${@:2}"
}

# start_ledger URL… starts the publisher, which tries those addresses in turn.
start_ledger() {
	: >"$LEDGER"
	/usr/bin/python3 "$HERE/ledger.py" publish "$LEDGER" "$@" 3>&- &
	PUBLISHER=$!
	eventually 60 confirming
}

confirming() {
	local before
	before=$(grep -c 'confirmed ledger.mirrored' "$LEDGER")
	sleep 1
	[ "$(grep -c 'confirmed ledger.mirrored' "$LEDGER")" -gt "$before" ]
}

# step NAME COMMAND… runs a command, waits until the publisher gets confirms again, and says what the publisher noticed.
step() {
	local began=$EPOCHSECONDS
	"${@:2}"
	eventually 120 confirming
	say "$1: $((EPOCHSECONDS - began)) s, longest wait for a confirm $(ledger gaps "$began") s"
}

# check_ledger URL stops the publisher, and checks that no confirmed message is missing.
check_ledger() {
	kill "$PUBLISHER"
	wait "$PUBLISHER"
	ledger check "$1" >&3
}

# The arguments of rabbitmqctl that give the ledger's classic queue its replicas.
MIRROR_POLICY=(set_policy mirror '^ledger.mirrored' '{"ha-mode": "all"}')
