#!/bin/bash
# Runs the tests in the source packages of aio-pika, and of kombu, which is Celery's client.
. "$(dirname "$0")/../common.sh"
python_packages "$suites/long/requirements.txt"
use_broker --rabbitmq-generation 4

# python_source PACKAGE unpacks the pinned version, and changes to its directory.
python_source() {
	mkdir "$work/$1" && cd "$work/$1" &&
		"$top/test/tools/retry" "$python" -m pip download -q --no-deps --no-binary "$1" -c "$suites/long/requirements.txt" "$1" 2>pip.log &&
		tar xf ./*.tar.gz --strip-components 1 || give_up "no source of $1"
}

# pytest ARG... runs tests and counts them.
pytest() {
	timeout 1800 "$python" -m pytest -q -rpfEs --tb=short --show-capture=no -o log_cli=false "$@" >pytest.log 2>&1 ||
		{ grep -v '^PASSED ' pytest.log | tail -n 80; fail "pytest $*"; }
	passed=$((passed + $(grep -c '^PASSED ' pytest.log)))
	skip_each < <(sed -n 's/^SKIPPED //p' pytest.log)
}

python_source kombu
RABBITMQ_HOST=127.0.0.1 RABBITMQ_5672_TCP=$AMQP_PORT pytest t/integration/test_py_amqp.py

python_source aio-pika
cat >>tests/conftest.py <<END

del pytest_configure  # which looks for Docker

@pytest.fixture(scope="session")
def docker():
    pytest.skip("it needs a container of its own")

@pytest.fixture(scope="session")
def amqp_direct_url():
    return URL("amqp://guest:guest@127.0.0.1:$AMQP_PORT//")
END
# These depend on timing in the client, and fail on RabbitMQ too.
racy=(test_leak_unclosed_channel test_create_channels_during_reconnect test_channel_reconnect_stairway)
skip_each < <(printf '%s: it depends on timing\n' "${racy[@]}")
pytest tests -k "not (${racy[0]} or ${racy[1]} or ${racy[2]})"
summary
