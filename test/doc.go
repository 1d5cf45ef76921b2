// Package test holds the checks of the source tree itself, such as import rules and file sizes. Its
// subdirectories test the broker as a whole. Unit tests are next to the code that they test.
//
//	layers_test.go   which package may import which
//	tidy_test.go     sizes, comments, leftover markers
//	docs_test.go     links and cited sections
//	skips.txt        the tests that CI may skip, and why
//	api/             the exported Go API of each release
//	behaviour/       what a client sees on its socket, case by case
//	suites/          third-party test suites, run against amqpd
package test
