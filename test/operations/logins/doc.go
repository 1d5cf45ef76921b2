// Package logins tests the login backends against real processes: a web service and tokens from the test
// itself, and Debian's slapd. The console's login is tested in test/operations/console.
package logins
