package socket

import (
	"bytes"
	"io"
	"net"
	"testing"
)

func TestWriteNow_StopsAtAFullSocket(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	from, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	to, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	var buffers [][]byte
	for i := range 2000 { // more than one system call takes, and more bytes than the socket does
		buffers = append(buffers, bytes.Repeat([]byte{byte(i)}, 16<<10))
	}
	raw, all := Raw(from), bytes.Join(buffers, nil)
	n := WriteNow(raw, buffers)
	if n == 0 || n == len(all) {
		t.Fatalf("wrote %d of %d bytes", n, len(all))
	}
	from.Close()
	if more := WriteNow(raw, buffers); more != 0 {
		t.Errorf("wrote %d bytes to a closed socket", more)
	}
	if got, err := io.ReadAll(to); err != nil || !bytes.Equal(got, all[:n]) {
		t.Errorf("read %d bytes that differ from the %d written: %v", len(got), n, err)
	}
}
