#!/bin/bash
# Runs scenarios with two AMQP 1.0 clients: rhea (Node), also over WebSocket, and Qpid Proton (Python).
. "$(dirname "$0")/common.sh"
debian python3-qpid-proton

node_modules
use_broker --web-amqp-listen 127.0.0.1:0
cp "$suites/node/rhea.cjs" scenario.cjs
node_tests scenario.cjs
python_tests "$suites/python/test_proton.py"
summary
