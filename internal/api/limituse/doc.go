// Package limituse describes how much of a limit is used, and when something expires.
package limituse
