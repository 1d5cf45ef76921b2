// Package memory reports how much memory this process uses and how much it may use.
//
//   - Resident is the process's resident memory.
//   - Total is its limit: the machine's memory, or the lowest limit of any enclosing cgroup.
//
// Both read /proc and /sys through an fs.FS rooted at /, so that tests can simulate a machine. On a
// system without those files, such as macOS, Resident is what the Go runtime has mapped and not
// released, and Total comes from a system call.
package memory
