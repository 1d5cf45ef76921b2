#!/bin/bash
# Runs browser/page.html in Debian's Chromium: stompjs and MQTT.js over WebSocket. Both are fetched from npm for this test.
. "$(dirname "$0")/common.sh"
debian chromium
command -v npm >/dev/null || leave_out "it takes npm"

# bundle PACKAGE SHA256 FILE puts one file of an npm package into $work.
bundle() {
	local archive
	archive=$(cd "$work" && "$top/test/tools/retry" timeout 120 npm pack --silent "$1" | tail -n 1) && [ -f "$work/$archive" ] || give_up "npm cannot fetch $1"
	sha256sum --status -c <<<"$2  $work/$archive" || give_up "$1 is not the file that it was"
	tar xzf "$work/$archive" -O "package/$3" >"$work/$(basename "$3")"
}
bundle @stomp/stompjs@7.5.0 a2798b41109c9f42135498fabaa594ae4ca5cbc8f91e2b03571bf2c71e1d32c2 bundles/stomp.umd.js
bundle mqtt@5.18.1 f60709e21237c4721c03ff97e452cd862043307ef7d4bf8a0399c1590d1ceb6e dist/mqtt.min.js
cp "$suites"/browser/* "$work"
# The example of the docs runs as it is written, except for the port.
{
	echo "test('the example of stomp.md', async () => equal(await new Promise((log) => { const console = { log };"
	sed -n '/^```js$/,/^```$/{/^```/!p}' "$top/docs/use/stomp.md" | sed "s|'ws://127.0.0.1:15674/ws'|urlOf('stomp')|"
	echo "}), 'hello'));"
} >"$work/docs.js"
use_broker --web-stomp-listen 127.0.0.1:0 --web-mqtt-listen 127.0.0.1:0

# A page from a file has the origin "null", which any site can fake, so guest could not log in from there.
"$python" -u -m http.server --bind 127.0.0.1 --directory "$work" 0 >"$work/pages.log" 2>&1 &
pages=$!
while kill -0 $pages 2>/dev/null && ! grep -q 'port [0-9]' "$work/pages.log"; do sleep 0.1; done
port=$(sed -n 's/.* port \([0-9]*\) .*/\1/p' "$work/pages.log")

log=$work/chromium.log
timeout 90 chromium --headless --no-sandbox --disable-gpu --disable-background-networking --no-proxy-server \
	--host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' --user-data-dir="$work/profile" --enable-logging=stderr --remote-debugging-port=0 \
	"http://127.0.0.1:$port/page.html?stomp=$WEB_STOMP_PORT&mqtt=$WEB_MQTT_PORT" >"$log" 2>&1 &
browser=$!
while kill -0 $browser 2>/dev/null && ! grep -q '"RESULT end' "$log"; do sleep 0.2; done
kill $browser $pages 2>/dev/null
wait $browser $pages

passed=$(grep -c '"RESULT ok ' "$log") failed=$(grep -c '"RESULT FAIL ' "$log")
grep '"RESULT FAIL ' "$log"
grep -q '"RESULT end' "$log" || { tail -n 20 "$log"; fail "the page did not finish"; }
summary
