package standby

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/disk"
)

// A file has a head, frames, and a foot. Each frame is compressed by itself with zstd, so that a reader can take the blocks
// of one queue from many files. The last frame is the index, in JSON. Numbers are big-endian.
//
//	head  "amqpd standby\n", the format u16, the CRC-32C of both u32
//	foot  the size of the index's frame u32, its CRC-32C u32
const (
	magic    = "amqpd standby\n"
	format   = 1
	headSize = len(magic) + 2 + 4
	footSize = 4 + 4
	// partPattern names a file that is being written.
	partPattern = ".part-*"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

// errDamaged means that a file was read, and is not what was written. Any other error says nothing about the file.
var errDamaged = errors.New("the file is damaged")

// frame is the place of compressed data in a file.
type frame struct {
	Offset int64  `json:"offset"`
	Size   int64  `json:"size"`
	Sum    uint32 `json:"sum"`
}

// The options are valid, so neither constructor fails.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(1<<20), zstd.WithEncoderCRC(false))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(2*archive.MaxBlock))
		return d
	})
)

func head(format uint16) []byte {
	text := binary.BigEndian.AppendUint16([]byte(magic), format)
	return binary.BigEndian.AppendUint32(text, checksum(text))
}

// fileWriter writes one file under a temporary name. It creates the file with the first frame, because most rounds of a
// quiet primary have none.
type fileWriter struct {
	dir        string
	file       *os.File
	size       int64
	compressed []byte           // reused
	records    []archive.Record // reused
}

// add appends a frame.
func (w *fileWriter) add(data []byte) (frame, error) {
	if w.file == nil {
		file, err := os.CreateTemp(w.dir, partPattern) // only the owner may read it
		if err != nil {
			return frame{}, err
		}
		w.file = file
		if err := w.write(head(format)); err != nil {
			return frame{}, err
		}
	}
	w.compressed = encoder().EncodeAll(data, w.compressed[:0])
	f := frame{Offset: w.size, Size: int64(len(w.compressed)), Sum: checksum(w.compressed)}
	return f, w.write(w.compressed)
}

func (w *fileWriter) write(data []byte) error {
	_, err := w.file.WriteAt(data, w.size)
	w.size += int64(len(data))
	return err
}

// takeBack removes a frame and all later ones.
func (w *fileWriter) takeBack(f frame) error {
	w.size = f.Offset
	return w.file.Truncate(f.Offset)
}

// commit adds the index, and gives the file its name once it is on the disk.
func (w *fileWriter) commit(x *index, name string) error {
	text, err := json.Marshal(x)
	if err != nil {
		return err
	}
	last, err := w.add(text)
	if err != nil {
		return err
	}
	foot := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(last.Size)), last.Sum)
	if err := errors.Join(w.write(foot), w.file.Sync()); err != nil {
		return err
	}
	path := filepath.Join(w.dir, name)
	if err := os.Rename(w.file.Name(), path); err != nil {
		return err
	}
	err = disk.SystemFS{}.SyncDir(w.dir)
	if err == nil || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) { // some network file systems cannot sync a directory
		return nil
	}
	return errors.Join(err, os.Remove(path)) // the next round uses this number again
}

// close removes the file unless it has been committed.
func (w *fileWriter) close() {
	if w.file != nil {
		_ = w.file.Close()           // a committed file has been synced
		_ = os.Remove(w.file.Name()) // the next start removes a leftover
	}
}

// readIndex reads the index of a file.
func readIndex(path string) (*index, error) {
	text, err := readIndexText(path)
	if err != nil {
		return nil, err
	}
	return parseIndex(path, text)
}

// readIndexHead reads only the Point of a file's index. Decoding the changes would take a hundred times longer, and a listing
// of a day's points reads thousands of indexes.
func readIndexHead(path string) (*index, error) {
	text, err := readIndexText(path)
	if err != nil {
		return nil, err
	}
	// The fields of Point come first, and Runs follows. No JSON string can contain these bytes, because it escapes its quotes.
	if end := bytes.Index(text, []byte(`,"runs":`)); end >= 0 {
		text = append(text[:end], '}')
	}
	return parseIndex(path, text)
}

func parseIndex(path string, text []byte) (*index, error) {
	x := new(index)
	if err := json.Unmarshal(text, x); err != nil {
		return nil, damaged(path, err.Error())
	}
	return x, nil
}

// readIndexText returns the JSON of a file's index.
func readIndexText(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	first, foot := make([]byte, headSize), make([]byte, footSize)
	if err := errors.Join(readAt(file, first, 0), readAt(file, foot, max(info.Size()-footSize, 0))); err != nil {
		return nil, err
	}
	found := binary.BigEndian.Uint16(first[len(magic):])
	switch {
	case !bytes.Equal(first, head(found)):
		return nil, damaged(path, "its first bytes are wrong")
	case found != format:
		return nil, fmt.Errorf("%s has format %d, and this version of amqpd reads only format %d; use a later version", path, found, format)
	}
	last := frame{Size: int64(binary.BigEndian.Uint32(foot)), Sum: binary.BigEndian.Uint32(foot[4:])}
	last.Offset = info.Size() - footSize - last.Size
	if last.Offset < int64(headSize) {
		return nil, damaged(path, "its last bytes are wrong")
	}
	return last.read(file)
}

// damaged returns an errDamaged.
func damaged(path, why string) error { return fmt.Errorf("%s: %w: %s", path, errDamaged, why) }

func readAt(file *os.File, to []byte, offset int64) error {
	_, err := file.ReadAt(to, offset)
	if errors.Is(err, io.EOF) {
		return damaged(file.Name(), "it is too short")
	}
	return err
}

// readCompressed returns the frame as it is stored, after comparing its checksum.
func (f frame) readCompressed(file *os.File) ([]byte, error) {
	data := make([]byte, f.Size)
	if err := readAt(file, data, f.Offset); err != nil {
		return nil, err
	}
	if checksum(data) != f.Sum {
		return nil, damaged(file.Name(), fmt.Sprintf("the checksum of the bytes from %d on is wrong", f.Offset))
	}
	return data, nil
}

// read returns the data of the frame.
func (f frame) read(file *os.File) ([]byte, error) {
	compressed, err := f.readCompressed(file)
	if err != nil {
		return nil, err
	}
	data, err := decoder().DecodeAll(compressed, nil)
	if err != nil {
		return nil, damaged(file.Name(), err.Error())
	}
	return data, nil
}

// verifyFile compares all checksums of a file with what the disk has, and not the page cache.
func verifyFile(path string) error {
	if err := (disk.SystemFS{}).Reload(path); err != nil {
		return err
	}
	x, err := readIndex(path)
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	for _, f := range x.frames() {
		if _, err := f.readCompressed(file); err != nil {
			return err
		}
	}
	return nil
}
