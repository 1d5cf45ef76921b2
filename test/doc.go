// Package test holds the checks of the source tree itself, such as import rules and file sizes. Its
// subdirectories test the broker as a whole. Unit tests are next to the code that they test.
//
//	layers_test.go   which package may import which
//	tidy_test.go     sizes, comments, leftover markers
//	rollback_test.go what the last release would misread
//	licences_test.go the licences of all that is shipped
//	docs_test.go     links and cited sections
//
// README.md describes the subdirectories.
package test
