package maps

import (
	"internal/abi"
	"unsafe"
)

// simHash gives all keys that contain an address the same hash. Addresses differ between runs, and would change the
// order of iteration. Such maps are small in a simulation, so the linear search does not matter.
func simHash(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	if hasAddress(typ.Key) {
		return 0
	}
	return typ.Hasher(key, seed)
}

// simHash64 is simHash for a key of eight bytes.
func simHash64(typ *abi.MapType, key uint64, seed uintptr) uintptr {
	if hasAddress(typ.Key) {
		return 0
	}
	return MemHash64(key, seed)
}

func hasAddress(t *abi.Type) bool {
	switch t.Kind() {
	case abi.Pointer, abi.UnsafePointer, abi.Chan, abi.Interface:
		return true
	case abi.Array:
		return hasAddress(t.Elem())
	case abi.Struct:
		for _, field := range t.StructType().Fields {
			if hasAddress(field.Typ) {
				return true
			}
		}
	}
	return false
}
