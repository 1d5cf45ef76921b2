package bench

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"amqpd/amqp"
	"amqpd/disk"
	"amqpd/test/internal/must"
)

// floor is a server that shows what the client and the disk allow. It has no queues and no other nodes: it answers
// all waiting commits after one sync of a file for each replica, and follows each acknowledgement with an empty delivery.
type floor struct{ files []disk.File }

// floorFiles is the environment variable that makes the test binary a floor. It has a list of paths.
const floorFiles = "BENCH_FLOOR_FILES"

// startFloor starts a floor in a process of its own. In the client's process, they would share their threads and wake-ups,
// which no broker can.
func startFloor(t *testing.T, replicas int) []process {
	var paths []string
	for range replicas {
		paths = append(paths, filepath.Join(t.TempDir(), "log"))
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), floorFiles+"="+strings.Join(paths, string(filepath.ListSeparator)))
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must.OK(t, err)
	must.OK(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it has been killed
	var p process
	_, err = fmt.Fscanln(out, &p.address)
	must.OK(t, err)
	return []process{p}
}

// runFloor prints its address, and serves until it fails.
func runFloor(paths string) error {
	var f floor
	for _, path := range filepath.SplitList(paths) {
		file, err := disk.SystemFS{}.Create(path)
		if err != nil {
			return err
		}
		f.files = append(f.files, file)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, l.Addr())
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go f.serve(conn)
	}
}

// serve ignores failed writes, because the client reports them.
func (f floor) serve(conn net.Conn) {
	defer conn.Close()
	commits := make(chan []byte, 64)
	defer close(commits)
	go f.commit(conn, commits)
	in := bufio.NewReaderSize(conn, 1<<16)
	_, _ = in.Discard(8)
	_, _ = conn.Write(amqp.ConnectionStart{VersionMinor: 9, Mechanisms: "PLAIN", Locales: "en_US"}.Append(nil, 0))
	frames := bufio.NewScanner(in)
	var frame amqp.Frame
	frames.Split(func(b []byte, _ bool) (n int, token []byte, err error) {
		frame, n, err = amqp.ParseFrame(b, 1<<15)
		if n == 0 {
			return 0, nil, nil
		}
		return n, b[:n], err
	})
	delivery, acked := map[uint16][]byte{}, map[uint16][]byte{}
	for frames.Scan() {
		if frame.Type != amqp.FrameMethod {
			continue
		}
		id, args := amqp.SplitMethod(frame.Payload)
		ch := frame.Channel
		switch id {
		case amqp.MethodBasicPublish, amqp.MethodConnectionTuneOk:
		case amqp.MethodBasicAck:
			acked[ch] = delivery[ch]
		case amqp.MethodTxCommit:
			commits <- append(amqp.TxCommitOk{}.Append(nil, ch), acked[ch]...)
		case amqp.MethodConnectionStartOk:
			_, _ = conn.Write(amqp.ConnectionTune{}.Append(nil, 0))
		case amqp.MethodBasicConsume:
			var m amqp.BasicConsume
			_ = m.Parse(args)
			method := amqp.BasicDeliver{ConsumerTag: m.ConsumerTag, DeliveryTag: 1}.Append(nil, ch)
			delivery[ch] = amqp.AppendHeaderFrame(method, ch, []byte{1: 60, 13: 0})
			_, _ = conn.Write(append(amqp.BasicConsumeOk{ConsumerTag: m.ConsumerTag}.Append(nil, ch), delivery[ch]...))
		default: // a reply has the next number
			_, _ = conn.Write(amqp.NewMethod(id+1).Append(nil, ch))
		}
	}
}

func (f floor) commit(conn net.Conn, commits <-chan []byte) {
	for replies := range commits {
		for len(commits) > 0 {
			replies = append(replies, <-commits...)
		}
		var syncs sync.WaitGroup
		for _, file := range f.files {
			syncs.Go(func() {
				_, err := file.WriteAt(replies, 0)
				err = errors.Join(err, file.Sync())
				if err != nil {
					panic(err)
				}
			})
		}
		syncs.Wait()
		_, _ = conn.Write(replies)
	}
}
