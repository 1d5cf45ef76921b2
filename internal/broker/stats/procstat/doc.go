// Package procstat reads and caches what the operating system knows of the node: memory, file descriptors and the
// use of the data directory.
package procstat
