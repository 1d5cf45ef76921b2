package socket

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestPipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := NewPipe("a", "b")
		_ = b.SetDeadline(time.Now().Add(time.Second))
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a read past the deadline: %v", err)
		}
		_ = b.SetDeadline(time.Time{})
		data := bytes.Repeat([]byte("0123456"), pipeSize)
		n := a.WriteNow([][]byte{data[:5], data[5:], data})
		_ = a.SetWriteDeadline(time.Now().Add(time.Second))
		if more, err := a.Write(data); n != pipeSize || more != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a full pipe took %d and %d bytes: %v", n, more, err)
		}
		_ = a.SetWriteDeadline(time.Time{})
		go func() {
			_, _ = a.Write(data[n:])
			_ = a.Close()
		}()
		if got, err := io.ReadAll(b); err != nil || !bytes.Equal(got, data) {
			t.Errorf("read %d of %d bytes: %v", len(got), len(data), err)
		}
		if _, err := b.Write(data); err == nil {
			t.Error("a closed pipe took a write")
		}
	})
}
