#!/bin/bash
# Runs the programs of the manual's page start/languages.md as they are printed, apart from the port.
. "$(dirname "$0")/common.sh"
need_java
debian curl librabbitmq-client-java php-cli php-amqplib
node_modules
use_broker

# program LANGUAGE FILE COMMAND... saves that language's program as a file and runs it. The program must print what the
# page says, and leave no message behind.
program() {
	local language=$1 file=$2 printed left
	shift 2
	example "$language" start/languages.md | sed "s/5672/$AMQP_PORT/" >"$file"
	printed=$(timeout 120 "$@" 2>&1) || { fail "$language: exit code $?: $printed"; return; }
	[ "$printed" = $'confirmed\nreceived Hello, world' ] || { fail "$language has printed: $printed"; return; }
	left=$(curl -fsS -u guest:guest "http://127.0.0.1:${HTTP_PORT:-15672}/api/queues/%2F/hello?columns=messages")
	[ "$left" = '{"messages":0}' ] || { fail "$language has not acknowledged its message: $left"; return; }
	pass
}

# The Go program takes its client from amqpd's own module, and Debian's php-amqplib stands in for Composer's.
mkdir vendor && echo "<?php require 'PhpAmqpLib/autoload.php';" >vendor/autoload.php
program go main.go go -C "$top" run "$work/main.go"
program java Hello.java java "${quick_java[@]}" -cp "$(printf '/usr/share/java/%s.jar:' amqp-client slf4j-api slf4j-nop)" Hello.java
program js hello.mjs node hello.mjs
program php hello.php php hello.php
summary
