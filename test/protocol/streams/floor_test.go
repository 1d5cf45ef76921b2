package streams

import (
	"bufio"
	"errors"
	"hash/crc32"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"amqpd/test/internal/system"
)

// The floor is the least that any broker must do for a durable publish: read, checksum, write, fdatasync, reply.
// It is one thread with blocking calls, and its file is never read. What it costs is the machine's share of a result.

// floorFile is the variable that makes the test binary serve as the floor, with the named file.
const floorFile = "STREAM_FLOOR_FILE"

func startFloor(t *testing.T) broker {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	socket, err := l.File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), floorFile+"="+filepath.Join(t.TempDir(), "log"))
	cmd.ExtraFiles, cmd.Stderr, cmd.SysProcAttr = []*os.File{socket}, os.Stderr, system.Child()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return broker{"floor", l.Addr().String(), cmd.Process.Pid}
}

// serveFloor serves one connection after the other from the listener that is descriptor 3.
func serveFloor(path string) error {
	if err := syscall.SetNonblock(3, false); err != nil {
		return err
	}
	for {
		fd, _, err := syscall.Accept(3)
		if err != nil {
			return err
		}
		conn := os.NewFile(uintptr(fd), "client")
		log, err := os.Create(path)
		if err == nil {
			err = errors.Join(syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1), floorSession(conn, log), log.Close(), conn.Close())
		}
		if err != nil {
			return err
		}
	}
}

// floorSession accepts every request. It syncs once for all publishes that have arrived.
func floorSession(conn, log *os.File) error {
	const gather = 4 << 20
	in := bufio.NewReaderSize(conn, gather)
	var out []byte
	var end int64
	for {
		head, err := in.Peek(4)
		if err == nil {
			_, err = in.Peek(4 + int(be.Uint32(head)))
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		arrived, _ := in.Peek(in.Buffered())
		rest, published := arrived, false
		for out = out[:0]; len(rest) >= 4 && len(rest) >= 4+int(be.Uint32(rest)); rest = rest[4+be.Uint32(rest):] {
			switch key := be.Uint16(rest[4:]); key {
			case publish:
				out, published = appendConfirm(out, rest), true
			case tune:
			case create: // a small sync is cheaper if it overwrites
				_, err = log.WriteAt(make([]byte, gather), 0)
				err = errors.Join(err, log.Sync())
				fallthrough
			default:
				if out = append(out, frame(key|response, be.Uint32(rest[8:]), uint16(1))...); key == saslAuthenticate {
					out = append(out, frame(tune)...)
				}
			}
		}
		whole := arrived[:len(arrived)-len(rest)]
		if published {
			be.PutUint32(whole, crc32.ChecksumIEEE(whole))
			_, err = log.WriteAt(whole, end)
			end, err = end+int64(len(whole)), errors.Join(err, system.SyncData(log))
		}
		if _, _ = in.Discard(len(whole)); err == nil && len(out) > 0 {
			_, err = conn.Write(out)
		}
		if err != nil {
			return err
		}
	}
}

// appendConfirm appends the confirm for a publish frame.
func appendConfirm(b, f []byte) []byte {
	count := be.Uint32(f[messageAt-4:])
	b = be.AppendUint32(be.AppendUint32(b, messageAt-4+8*count), publishConfirm<<16|1)
	b = append(b, f[messageAt-5:messageAt]...)
	for f = f[messageAt:]; count > 0; count-- {
		b, f = append(b, f[:8]...), f[8+4+be.Uint32(f[8:]):]
	}
	return b
}
