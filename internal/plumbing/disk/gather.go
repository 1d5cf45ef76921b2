package disk

// gatherer is a file that can write several buffers with one system call. It may write only some of the bytes.
type gatherer interface {
	gather(parts [][]byte, off int64) (int, error)
}

// WriteParts writes the concatenation of parts at off, and may modify the list. Where it can, it uses one system
// call, so that the kernel does not read a page from the disk that two parts cover together. They should cover whole
// pages, because unlike File.WriteAt it cannot tell the failure of such a read from that of the write.
func WriteParts(f File, parts [][]byte, off int64) (err error) {
	g, gathers := f.(gatherer)
	for len(parts) > 0 && err == nil {
		var n int
		if gathers {
			n, err = g.gather(parts, off)
		} else {
			n, err = f.WriteAt(parts[0], off)
		}
		off += int64(n)
		for len(parts) > 0 && n >= len(parts[0]) {
			n, parts = n-len(parts[0]), parts[1:]
		}
		if n > 0 {
			parts[0] = parts[0][n:]
		}
	}
	return err
}
