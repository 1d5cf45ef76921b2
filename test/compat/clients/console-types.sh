#!/bin/bash
# Checks the JSDoc types of the web console's modules with TypeScript, which is fetched from npm for this test
# and is not part of amqpd.
. "$(dirname "$0")/common.sh"

node_modules typescript
cat >tsconfig.json <<EOF
{
	"compilerOptions": {
		"allowJs": true, "checkJs": true, "noEmit": true, "strict": false, "lib": ["es2023", "dom"],
		"target": "es2023", "module": "esnext", "moduleResolution": "bundler", "types": []
	},
	"include": ["$top/web/static/js"]
}
EOF
node_modules/.bin/tsc --listFiles --pretty false -p . >types.log
modules=$(grep -c "^$top/web/static/js/" types.log)
faults=$(grep 'static/js/.*: error TS' types.log) # vendored libraries are not checked
[ "$modules" -gt 50 ] || fail "only $modules modules were looked at"
if [ -n "$faults" ]; then fail "$faults"; else passed=$modules; fi
summary
