// Package retry decides when a list of waiting dead letters is tried again, and which part of it. It also has
// what a letter remembers between attempts.
//
// Letters that wait for one queue share their fate, so only the oldest are tried. Letters without a route do not:
// a new binding may serve any of them. A sweep therefore tries each of those once, from the oldest on.
package retry
