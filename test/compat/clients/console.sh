#!/bin/bash
# Runs test/operations/console in Debian's Chromium, on single nodes and on clusters, including the accessibility checks.
# axe-core is fetched from npm for this test and is not part of amqpd. CONSOLE_ONLY selects tests by a pattern.
. "$(dirname "$0")/common.sh"
debian chromium

axe=axe-core@4.14.2
sum=e371a5d1ea99627ab4c1a55c4bcea983e309887f5e86d91472c28a56c84f4d5c
if ! (cd "$work" && timeout 120 npm pack --silent "$axe" >/dev/null 2>&1); then
	skip "accessibility: npm is missing, or cannot fetch $axe"
elif ! sha256sum --status -c <<<"$sum  $work/${axe/@/-}.tgz"; then
	fail "$axe is not the file that it was"
else
	tar xzf "$work/${axe/@/-}.tgz" -C "$work" package/axe.min.js
	export AXE=$work/package/axe.min.js
fi

cd "$top" || give_up "no $top"
export CONSOLE_TESTS=required
alone=()
if [ "$(basename "${AMQPD_BINARY:-}")" = remote-queues ]; then
	alone=(-skip '^TestClusterPage_NodeAlone$')
	skip "TestClusterPage_NodeAlone: no node is alone that has its queues elsewhere"
fi
# Chromium aborts its requests whenever an interface of the machine changes, and other tests create and delete
# some. So it gets a network namespace of its own where that is allowed.
isolated=()
if unshare --net ip link set lo up 2>/dev/null; then
	isolated=(-exec "unshare --net sh -c 'ip link set lo up && exec \"\$@\"' sh")
fi
go_tests -timeout 38m -run "${CONSOLE_ONLY:-.}" "${isolated[@]}" "${alone[@]}" ./test/operations/console
summary
