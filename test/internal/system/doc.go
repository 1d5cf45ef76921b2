// Package system hides from tests what only Linux has. Elsewhere a function does the nearest thing, or skips the test.
package system
