#!/bin/bash
# Checks the JSDoc types of the web console's modules with TypeScript, which is fetched from npm for this test
# and is not part of amqpd.
. "$(dirname "$0")/common.sh"

command -v node >/dev/null && command -v npm >/dev/null || leave_out "it takes Node.js with npm"
typescript=typescript@5.9.3
sum=10e108c9cf7d5f2879053dff18515fb405abf2ccef63eaaf017d9c571687a1d3
cd "$work" || give_up "no $work"
"$top/test/tools/retry" timeout 120 npm pack --silent "$typescript" >/dev/null || give_up "npm cannot fetch $typescript"
sha256sum --status -c <<<"$sum  ${typescript/@/-}.tgz" || give_up "$typescript is not the file that it was"
tar xzf "${typescript/@/-}.tgz" || give_up "cannot unpack $typescript"

cat >tsconfig.json <<EOF
{
	"compilerOptions": {
		"allowJs": true, "checkJs": true, "noEmit": true, "lib": ["es2023", "dom", "dom.iterable"],
		"target": "es2023", "module": "esnext", "moduleResolution": "bundler", "types": []
	},
	"include": ["$top/web/static/js"]
}
EOF
node package/lib/tsc.js --listFiles --pretty false -p . >types.log
modules=$(grep -c "^$top/web/static/js/" types.log)
faults=$(grep 'static/js/.*: error TS' types.log) # vendored libraries are not checked
[ "$modules" -gt 50 ] || fail "only $modules modules were looked at"
if [ -n "$faults" ]; then fail "$faults"; else passed=$modules; fi
summary
