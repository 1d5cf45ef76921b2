package bench

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/socket"
	"amqpd/test/internal/must"
)

// floor is a node of a server that shows what the client, the network, the disk and the libraries allow. It has no queues,
// and its messages are empty. Its first node is the leader, and a request between its nodes is one byte.
type floor struct {
	file         disk.File
	index, count int        // of this node, and of all
	leader       net.Conn   // nil on the leader
	replicas     []net.Conn // of the leader
	raft         *raft.Raft // nil on a single node

	consumers [3]atomic.Pointer[func()] // each writes a delivery; consumer i is on node i % count

	syncing sync.Mutex
	syncs   atomic.Int64 // begun

	answering sync.Mutex
	answer    []byte // guarded by answering
}

// The requests between nodes. Lower numbers are deliveries to that consumer. Those from askSync on are answered.
const (
	tellAck = 3 + iota
	askSync
	askDefine
	askNothing
)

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
		_, err = fmt.Fscanln(out, &nodes[i].address, &nodes[i].http, &peers[i])
		nodes[i].pid = cmd.Process.Pid
		must.OK(t, err)
		inputs = append(inputs, in)
	}
	_, err := fmt.Fprintln(io.MultiWriter(inputs...), strings.Join(peers, ","))
	must.OK(t, err)
	return nodes
}

// runFloor prints its addresses for clients, for HTTP and for nodes, reads those of all nodes, and serves until it fails.
func runFloor(path string) error {
	const anyPort = "127.0.0.1:0"
	file, fileErr := disk.SystemFS{}.Create(path)
	clients, clientsErr := net.Listen("tcp", anyPort)
	web, webErr := net.Listen("tcp", anyPort)
	peers, peersErr := net.Listen("tcp", anyPort)
	voters, votersErr := net.Listen("tcp", anyPort)
	err := errors.Join(fileErr, clientsErr, webErr, peersErr, votersErr)
	if err != nil {
		return err
	}
	own := peers.Addr().String() + "/" + voters.Addr().String()
	fmt.Fprintln(os.Stdout, clients.Addr(), web.Addr(), own)
	var line string
	_, err = fmt.Scanln(&line)
	if err != nil {
		return err
	}
	nodes := strings.Split(line, ",")
	f := &floor{file: file, index: slices.Index(nodes, own), count: len(nodes)}
	err = errors.Join(f.connect(nodes), f.startRaft(voters, nodes))
	if err != nil {
		return err
	}
	failed := make(chan error)
	go func() { failed <- acceptAll(peers, f.servePeer) }()
	go func() { failed <- acceptAll(clients, f.serve) }()
	go func() { failed <- http.Serve(web, f) }()
	return <-failed
}

// connect connects the leader to its replicas, or another node to the leader.
func (f *floor) connect(nodes []string) error {
	others := nodes[:1]
	if f.index == 0 {
		others = nodes[1:]
	}
	for _, other := range others {
		address, _, _ := strings.Cut(other, "/")
		conn, err := net.Dial("tcp", address)
		switch {
		case err != nil:
			return err
		case f.index == 0:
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

func (f *floor) servePeer(conn net.Conn) {
	requests := make([]byte, 64)
	for {
		n, err := conn.Read(requests)
		if err != nil {
			return
		}
		for i, request := range requests[:n] {
			f.handle(request)
			if request >= askSync {
				_, _ = conn.Write(requests[i : i+1])
			}
		}
	}
}

// atLeader has the leader handle requests, of which only the last may have an answer, and waits for that.
func (f *floor) atLeader(requests ...byte) {
	if f.leader == nil {
		for _, request := range requests {
			f.handle(request)
		}
		return
	}
	check(f.leader.Write(requests))
	if requests[len(requests)-1] >= askSync {
		check(f.leader.Read(requests[:1]))
	}
}

func (f *floor) handle(request byte) {
	node := int(request) % f.count
	switch {
	case request == askDefine && f.raft != nil:
		check(0, f.raft.Apply(nil, 0).Error())
	case request == askDefine, request == askSync:
		f.withReplicas(askSync, f.sync)
	case request >= tellAck:
	case node == f.index:
		(*f.consumers[request].Load())()
	default:
		check(f.replicas[node-1].Write([]byte{request}))
	}
}

// withReplicas calls work while the replicas handle a request.
func (f *floor) withReplicas(request byte, work func()) {
	message := []byte{request}
	for _, replica := range f.replicas {
		check(replica.Write(message))
	}
	work()
	for _, replica := range f.replicas {
		check(replica.Read(message))
	}
}

// sync overwrites a byte and syncs it.
func (f *floor) sync() {
	check(f.file.WriteAt([]byte{0}, 0))
	check(0, f.file.Sync())
}

// commit waits for a sync on each node, which concurrent callers share.
func (f *floor) commit() {
	before := f.syncs.Load()
	f.syncing.Lock()
	defer f.syncing.Unlock()
	if f.syncs.CompareAndSwap(before, before+1) {
		f.atLeader(askSync)
	}
}

// ServeHTTP asks the other nodes, which a queue's list of connections needs, and returns only that list.
func (f *floor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.withReplicas(askNothing, func() {})
	f.answering.Lock()
	defer f.answering.Unlock()
	f.answer = append(f.answer[:0], `{"connections":[`...)
	if strings.HasSuffix(r.URL.Path, withPublishers) {
		for i := range int64(listedPublishers) {
			f.answer = appendPublisher(f.answer, i)
		}
	}
	f.answer = append(bytes.TrimSuffix(f.answer, []byte(",")), "]}"...)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(f.answer)))
	_, _ = w.Write(f.answer)
}

// appendPublisher appends an element of the list. It looks nothing up, and formats only the port and the rate.
func appendPublisher(b []byte, i int64) []byte {
	b = append(b, `{"name":"127.0.0.1:`...)
	b = strconv.AppendInt(b, 40_000+i, 10)
	b = append(b, ` -> 127.0.0.1:5672","user":"guest","node":"amqpd@localhost","state":"running","publishes":true,"consumers":0,`...)
	b = append(b, `"messages_unacknowledged":0,"oldest_unacked_age_seconds":0,"consume_rate":0.0,"publish_rate":`...)
	b = strconv.AppendFloat(b, float64(i)/100, 'g', -1, 64)
	return append(b, "},"...)
}

// check ends a floor whose I/O has failed, since its figures would mean nothing.
func check(_ int, err error) {
	if err != nil {
		panic(err)
	}
}
