// Package budget divides the memory limit.
//
// Fit sizes a buffer or cache by the limit of the process. A Pool admits large messages while they are being
// received or dead-lettered, so that any number of publishers or queues take a bounded amount of memory.
package budget
