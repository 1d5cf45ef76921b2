# Test suites wait for this line of the log, and then for the port.
grep -c 'Server startup complete' "$LOG"
rabbitmq-diagnostics -q check_port_listener 5672
