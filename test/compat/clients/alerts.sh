#!/bin/bash
# Tests the rules of packaging/alerts.yml with promtool. Debian's prometheus package is only unpacked, because
# installing it would start a server.
. "$(dirname "$0")/common.sh"

if ! command -v promtool >/dev/null; then
	unpacked prometheus
	PATH=$work/usr/bin:$PATH
fi
if promtool test rules "$top/packaging/alerts_test.yml" >"$work/rules.log" 2>&1; then
	pass
else
	cat "$work/rules.log"
	fail "rules of packaging/alerts.yml"
fi
summary
