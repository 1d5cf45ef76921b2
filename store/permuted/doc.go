// Package permuted stores the bytes of a file in another order, so that parts which are read together lie together.
// A File reads like the original, at the original offsets. It knows nothing of their meaning.
//
// An extent is a range of the original that stays contiguous. The table lists all extents in their original order.
// It stays on disk: an open File keeps four bytes for each of its pages. The head and the table are stored twice,
// because one bad sector in them would otherwise lose hundreds of extents.
//
//	| head | table | extents | table | head | length of head u32 |
//
//	head   magic, original size u32, pages u32, pages × the first offset in the page u32, crc u32
//	page   up to 510 × { original offset u32, place u32 }, the end of the last extent u32, zeros, count u32, crc u32
//
// A page has 4,096 bytes, and a place counts from the first extent. Numbers are little endian, and checksums are
// CRC32C. The extents have no checksum of their own.
package permuted
