#!/bin/bash
# Runs scenarios with Qpid JMS, Spring JMS and pooled-jms. The program prints "ok WHAT" or "not ok WHAT: WHY" for each,
# and "do WHAT" for something that is to happen to the node. So this suite always starts its own.
. "$(dirname "$0")/common.sh"
maven_project jms

flags=(--rabbitmq-generation 4 --default-queue-type quorum --password-hashing rabbit_password_hashing_sha256)
start_amqpd "${flags[@]}"
complete=
while IFS= read -r line; do
	case $line in
	"ok "*) pass ;;
	"not ok "*) fail "${line#not ok }" ;;
	"do kill")
		{ kill -9 "${nodes[0]}" && wait "${nodes[0]}"; } 2>/dev/null
		: >node0.out
		run_node 0 "${flags[@]}" --amqp-listen "127.0.0.1:$AMQP_PORT"
		;;
	"do limit "*) "$AMQPD_BINARY" ctl --data-dir node0 set_disk_free_limit "${line#do limit }" >/dev/null || fail "$line" ;;
	done) complete=1 ;;
	esac
done < <(timeout 600 java "${quick_java[@]}" Scenarios.java 2>java.log)
[ -n "$complete" ] || fail "the scenarios did not end"
[ "$failed" = 0 ] || tail -n 80 java.log
summary
