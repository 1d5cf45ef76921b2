// Package console tests the web console in a real browser against a real node. It works like a user,
// by the names of links, buttons and fields.
//
//	test ── chromedp ─► chromium ── http ─► amqpd ◄── HTTP API ── test
//	                                          ▲
//	                                          └── AMQP ── test
//
// A test checks its actions in the browser through the HTTP API, and vice versa. Elements are found by
// the role and accessible name that the browser computes for assistive technology. These names are
// part of the console's interface, because other people's scripts use them too. Every test also fails
// on an exception, an error in the browser's log, a violation of the content security policy, or a
// request to another host.
//
// All tests share one browser, each with its own profile. They need chromium and run only if
// CONSOLE_TESTS is set; test/compat/clients/console.sh takes care of both. If AXE is the path of axe-core's
// axe.min.js, the pages are also checked for accessibility. TestReplicated repeats the tests of queues
// and messages on a cluster of three nodes, and TestLayout can save screenshots.
package console
