#!/bin/bash
# Runs the manual's Celery example as it is printed, and then the current Celery with quorum queues and delays.
. "$(dirname "$0")/common.sh"
python_packages "$suites/celery/requirements.txt"
use_broker --rabbitmq-generation 4
export CELERY_BROKER_URL=amqp://127.0.0.1:$AMQP_PORT
cp "$suites"/celery/*.py "$work" && cd "$work" || give_up "no $suites/celery"

example python >orders.py
start_application "$python" -m celery -A orders worker --loglevel INFO
application_prints " ready."
"$python" -m celery -A orders call orders.receive --args '["order 1"]' --countdown 2 >/dev/null || fail "celery call"
application_prints "received order 1"
stop_application

python_tests "$work/test_quorum.py"
summary
