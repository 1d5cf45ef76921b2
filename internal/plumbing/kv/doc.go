// Package kv stores sorted key-value pairs in a bbolt file, for state that can be rebuilt or lost. It
// is the only package that imports bbolt.
//
// bbolt trusts its file. On a damaged one it may return wrong values, panic, read outside its mapping,
// overwrite live pages that are on the freelist, or follow a cycle of pages until it exhausts the
// stack or memory, which recover cannot catch. Tx.Check does not help, because it has the same
// problems in its own goroutine. A [DB] therefore takes these precautions:
//
//   - Before bbolt follows any pointer, checkPages verifies that the pages form a tree and that none
//     of them is on the freelist.
//   - Each value ends with a checksum of its key and value, and a summary holds the sum of all
//     checksums. The entire file is verified when it is opened.
//   - Every call into bbolt runs under recover and debug.SetPanicOnFault.
//   - The marker file NAME.opening exists while a file is being verified. If a file still kills the
//     process, the marker breaks the crash loop.
//
// A read that fails, also in the mapping, is not damage: the call returns disk.ErrUnreadable, and the file stays.
// A damaged file is renamed to NAME.damaged, replacing any earlier one, and the DB continues empty.
// Use [ReadBuckets] for files that must not be discarded.
//
// bbolt needs a real file to map, so this package bypasses disk.FS. A file never shrinks, but freed
// pages are reused, so bounding [DB.Size] also bounds the file.
package kv
