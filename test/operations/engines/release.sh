# The last release, from which scenarios upgrade.
RELEASE=0.7.0
RELEASE_COMMIT=9a33eb19

# unpack_release puts the source of the last release into $WORK/release.
unpack_release() {
	mkdir "$WORK/release"
	git -C "$TREE" -c safe.directory="$TREE" archive $RELEASE_COMMIT | tar -x -C "$WORK/release"
}
