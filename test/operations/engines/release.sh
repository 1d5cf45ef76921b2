# The last release, from which scenarios upgrade.
read -r RELEASE RELEASE_COMMIT < <("$TREE/test/tools/releases")

# unpack_release puts the source of the last release into $WORK/release.
unpack_release() {
	mkdir "$WORK/release"
	git -C "$TREE" -c safe.directory="$TREE" archive $RELEASE_COMMIT | tar -x -C "$WORK/release"
}
