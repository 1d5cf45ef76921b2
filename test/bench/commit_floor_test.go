package bench

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/disk"
	"amqpd/internal/socket"
	"amqpd/test/internal/must"
)

// floor is a server that shows what the client, the network and the disk allow. It has no queues: it answers all waiting
// commits after one sync on each node, and follows each acknowledgement with an empty delivery. Its first node is the
// leader, and its nodes send each other one byte for each batch of commits.
type floor struct {
	file     disk.File
	leader   net.Conn   // nil on the leader
	replicas []net.Conn // of the leader
}

// floorFile is the environment variable that makes the test binary a node of a floor. It has the path of its file.
const floorFile = "BENCH_FLOOR_FILE"

// startFloor starts each node in a process of its own. In one process they would share their threads and wake-ups, which
// no broker can.
func startFloor(t *testing.T, count int) []process {
	nodes, peers := make([]process, count), make([]string, count)
	var inputs []io.Writer
	for i := range nodes {
		cmd := exec.CommandContext(t.Context(), os.Args[0])
		cmd.Env = append(os.Environ(), floorFile+"="+filepath.Join(t.TempDir(), "log"))
		cmd.Stderr = os.Stderr
		in, err := cmd.StdinPipe()
		must.OK(t, err)
		out, err := cmd.StdoutPipe()
		must.OK(t, err)
		must.OK(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // it has been killed
		_, err = fmt.Fscanln(out, &nodes[i].address, &peers[i])
		must.OK(t, err)
		inputs = append(inputs, in)
	}
	_, err := fmt.Fprintln(io.MultiWriter(inputs...), strings.Join(peers, ","))
	must.OK(t, err)
	return nodes
}

// runFloor prints its addresses for clients and for nodes, reads those of all nodes, and serves until it fails.
func runFloor(path string) error {
	file, fileErr := disk.SystemFS{}.Create(path)
	clients, clientsErr := net.Listen("tcp", "127.0.0.1:0")
	peers, peersErr := net.Listen("tcp", "127.0.0.1:0")
	err := errors.Join(fileErr, clientsErr, peersErr)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, clients.Addr(), peers.Addr())
	var nodes string
	_, err = fmt.Scanln(&nodes)
	if err != nil {
		return err
	}
	f := floor{file: file}
	err = f.connect(peers.Addr().String(), strings.Split(nodes, ","))
	if err != nil {
		return err
	}
	failed := make(chan error)
	go func() { failed <- acceptAll(peers, f.servePeer) }()
	go func() { failed <- acceptAll(clients, f.serve) }()
	return <-failed
}

// connect connects the leader to its replicas, or another node to the leader.
func (f *floor) connect(own string, nodes []string) error {
	leads := own == nodes[0]
	others := nodes[:1]
	if leads {
		others = nodes[1:]
	}
	for _, address := range others {
		conn, err := net.Dial("tcp", address)
		switch {
		case err != nil:
			return err
		case leads:
			f.replicas = append(f.replicas, quiet(conn))
		default:
			f.leader = quiet(conn)
		}
	}
	return nil
}

// quiet gives the floor the cheap system calls of amqpd.
func quiet(conn net.Conn) net.Conn { return socket.NewTCP(conn.(*net.TCPConn)) }

func acceptAll(l net.Listener, serve func(net.Conn)) error {
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go serve(quiet(conn))
	}
}

// servePeer returns each byte that another node sends, after a sync.
func (f floor) servePeer(conn net.Conn) {
	requests := make([]byte, 64)
	for {
		n, err := conn.Read(requests)
		if err != nil {
			return
		}
		f.sync()
		_, _ = conn.Write(requests[:n])
	}
}

// sync writes and syncs a byte, here and on the replicas at the same time.
func (f floor) sync() {
	record := make([]byte, 1)
	for _, replica := range f.replicas {
		check(replica.Write(record))
	}
	check(f.file.WriteAt(record, 0))
	check(0, f.file.Sync())
	for _, replica := range f.replicas {
		check(replica.Read(record))
	}
}

// check ends a floor whose I/O has failed, since its rate would mean nothing.
func check(_ int, err error) {
	if err != nil {
		panic(err)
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
	request := make([]byte, 1)
	for replies := range commits {
		for len(commits) > 0 {
			replies = append(replies, <-commits...)
		}
		if f.leader == nil {
			f.sync()
		} else {
			check(f.leader.Write(request))
			check(f.leader.Read(request))
		}
		_, _ = conn.Write(replies)
	}
}
