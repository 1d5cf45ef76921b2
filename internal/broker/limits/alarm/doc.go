// Package alarm combines the memory and disk alarms of all nodes, and lets publishers wait until they clear. It
// measures nothing itself.
package alarm
