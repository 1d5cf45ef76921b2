// Package rollback names the release to which a held upgrade can go back.
//
// The records of a finalized upgrade and the announcements of a hold all contain that name. They mean nothing once it
// changes, so the setting hold-upgrade holds each upgrade anew.
package rollback

// Release is the release before this version.
const Release = "0.6.0"
