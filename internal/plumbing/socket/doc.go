// Package socket has the operations on sockets that package net lacks: writes that do not block, also with TLS, and quiet
// system calls.
//
// # Quiet calls
//
// An ordinary system call tells the scheduler that it may block. In a process that was idle, that wakes the runtime's
// monitor thread, which then polls every 20 µs and costs more than a small request does. A quiet call tells the scheduler
// nothing. That is correct for a socket that never blocks, and is used for little data, on Linux.
//
// The monitor is still needed if a request turns out to take long: it preempts goroutines, and looks at the other sockets.
// Unless it is woken, it sleeps until the process's next timer. Read and TCP say how far away that can be.
package socket
