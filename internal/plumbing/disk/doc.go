// Package disk is the file system abstraction under the message store and the Raft log. It defines the
// FS interface and three implementations:
//
//   - SystemFS is the operating system's file system.
//   - MemoryFS keeps everything in memory and can simulate a power cut, which keeps all, none or part
//     of the unsynced data.
//   - FaultyFS wraps another FS and injects errors.
//
// Data that cannot be read now (ErrUnreadable) is not damaged. Open and ReadAround tell the two apart for all callers.
package disk
