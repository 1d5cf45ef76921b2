# Helpers for the suites whose tests use Ginkgo. They keep the files PATH.test, PATH.log, PATH.code and PATH.states.
# testdata/ginkgo_test.go writes the last.

# ginkgo_build PATH DIR [FLAG...] compiles the tests in DIR.
ginkgo_build() {
	sed "s/^package .*/package $(go list -f '{{.Name}}' "$2")_test/" "$suites/testdata/ginkgo_test.go" >"$2/amqpd_states_test.go"
	go test -c -vet=off -o "$1.test" "${@:3}" "$2" || give_up "the tests do not build"
}

# ginkgo_tests PATH STATE FIELDS prints those fields of each test whose last state matches the pattern STATE.
ginkgo_tests() {
	tac "$1.states" | awk -F '\t' -v state="^($2)$" '!seen[$2, $3]++ && $1 ~ state' | tac | cut -f "$3" --output-delimiter ': '
}

# A test that remains "started" has crashed the process.
ginkgo_failures='started|failed|panicked|timedout|aborted|interrupted'

# ginkgo_run PATH [ARG...] runs the tests. If all that fail may be tried again, a new process runs those that have not
# passed yet.
ginkgo_run() {
	local attempt failures line
	: >"$1.states"
	for ((attempt = 1; ; attempt++)); do
		GINKGO_STATES=$1.states GOMEGA_DEFAULT_EVENTUALLY_TIMEOUT=10s \
			"$1.test" -ginkgo.timeout=400s -ginkgo.seed=1 -ginkgo.no-color "${@:2}" >"$1.log" 2>&1
		echo $? >"$1.code"
		failures=$(ginkgo_tests "$1" "$ginkgo_failures" 3)
		if [ -z "$failures" ] || ((attempt == attempts)) || grep -qvxFf <(retried) <<<"$failures"; then
			return
		fi
		ginkgo_tests "$1" "$ginkgo_failures" 2- | while IFS= read -r line; do retry "$line"; done
	done
}

# ginkgo_count PATH counts the tests of ginkgo_run, and prints the output of those that failed.
ginkgo_count() {
	local line before=$failed
	grep '^repeated' "$1.states" | cut -f 2- --output-delimiter ': ' | while IFS= read -r line; do retry "$line"; done
	passed=$((passed + $(ginkgo_tests "$1" passed 3 | wc -l)))
	skip_each < <(ginkgo_tests "$1" 'skipped|pending' 2-)
	while IFS= read -r line; do fail "$line"; done < <(ginkgo_tests "$1" "$ginkgo_failures" 2-)
	[ "$(cat "$1.code")" != 0 ] || return
	grep -aE -A 30 '\[(FAILED|TIMEDOUT|PANICKED)\]|panic: ' "$1.log" || tail -n 30 "$1.log"
	[ "$failed" != "$before" ] || fail "${1##*/} failed outside its tests"
}
