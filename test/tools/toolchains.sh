# Checks for the languages that the client suites need. Debian 12's packages of them are all too old. The script that
# sources this file sets $top to the root of the source tree.
PATH=$top/bin/nodejs/bin:$PATH # where check-machine installs Node.js
project_python=python$(cat "$top/.python-version")

# at_least VERSION COMMAND... succeeds if the first version that the command prints is that one or a later one.
at_least() {
	local found
	found=$("${@:2}" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | head -n 1)
	printf '%s\n' "$1" "$found" | sort --check=quiet --version-sort
}

has_node() { at_least 26 node --version && command -v npm >/dev/null; }
has_java() { at_least 25 javac --version; }
has_maven() { at_least 3.10 mvn --quiet --version; }
has_python() { "$project_python" -c 'import ensurepip' 2>/dev/null; }
