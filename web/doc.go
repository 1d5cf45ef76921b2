// Package web contains the management console and serves its files.
//
// The JavaScript is under static/js:
//
//	pages   one module per page, addressed by the URL's hash
//	ui      components that several pages share
//	domain  what the console knows about the broker without asking it, such as
//	        what an argument means, and how its answers are put into words
//	core    API calls, the session, routing, preferences and live updates
//
// A page gets its data with usePoll, which chooses between polling and live updates (core/live.js) and
// skips objects that are being deleted (core/deletion.js). That data may be old, so the broker checks what the
// person saw: a form for an object uses useEdit (ui/edit.js), and a question about a loss uses confirmLoss
// (ui/loss.js). withBin (ui/bin.js) makes a question say whether its action can be undone.
// A message that is copied, saved or published stays in its exact form (domain/exact.js).
//
//	browser ── GET / ─► Handler ─► static/            this package
//	   ├────── GET /manual/… ──► the manual, as HTML  manual.go
//	   └────── GET /api/… ─────► package mgmt         the public HTTP API only
//
// The browser runs the files as they are: there is no build step. The index page lists all modules of
// a first visit, so that they are fetched in one round trip. Nothing is loaded from other hosts, and a
// content security policy enforces that.
//
// The package knows nothing about the broker and serves no data.
package web
