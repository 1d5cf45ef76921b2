// Package kv keeps sorted pairs of keys and values in a file of bbolt, for state that can be
// rebuilt or lost. It is the only package that imports bbolt.
//
// bbolt trusts its file. Given a damaged one it returns wrong values, panics, reads outside
// its mapping, overwrites live pages that the freelist names, or follows a cycle of pages until
// the stack or the memory is exhausted, which no recover can catch. Tx.Check is no way out,
// because it does the same in a goroutine of its own. So a [DB] takes these precautions:
//
//   - Before bbolt follows a pointer, checkPages verifies that the pages form a tree and
//     that the freelist names none of them.
//   - Each value ends with a checksum of key and value, and a summary holds the sum of all
//     checksums. The whole file is verified when it is opened.
//   - Every call into bbolt runs under recover and debug.SetPanicOnFault.
//   - The file NAME.opening exists while a file is verified. Should a file kill the process
//     all the same, that marker ends the crash loop.
//
// A damaged file is renamed to NAME.damaged, replacing an earlier one, and the DB goes on
// empty. [ReadBuckets] is for files that must not be treated so.
//
// bbolt needs a real file to map, so this package goes around disk.FS. A file never shrinks,
// but freed pages are used again: whoever bounds [DB.Size] bounds the file.
package kv
