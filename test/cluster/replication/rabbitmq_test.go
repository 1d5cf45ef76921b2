package replication

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// rabbitHome returns the directory of a RabbitMQ 4 with its Erlang, as conda-forge installs it.
func rabbitHome() string {
	home, _ := os.UserHomeDir()
	return cmp.Or(os.Getenv("RABBIT4"), filepath.Join(home, ".cache", "rabbitmq-4"))
}

// rabbitServer returns the path of RabbitMQ's start script.
func rabbitServer() string {
	return filepath.Join(rabbitHome(), "lib", "rabbitmq", "sbin", "rabbitmq-server")
}

// rabbit is a RabbitMQ node on its own host. All its files are in one directory.
type rabbit struct {
	t    testing.TB
	host node.Host
	dir  string

	cmd   *exec.Cmd
	ended chan struct{} // closed when the process has exited
}

// newRabbits starts a RabbitMQ cluster for quorum queues. It uses pause_minority, as RabbitMQ's
// manual advises for three nodes, and otherwise the defaults.
func newRabbits(t testing.TB, hosts []node.Host) (nodes []server) {
	t.Helper()
	if _, err := os.Stat(rabbitServer()); err != nil {
		t.Skipf("no RabbitMQ here: %v", err)
	}
	conf := "collect_statistics_interval = 1000\n" + // they name a queue's leader
		"loopback_users = none\ncluster_partition_handling = pause_minority\ncluster_formation.peer_discovery_backend = classic_config\n"
	for i, h := range hosts {
		conf += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = rabbit@%s\n", i+1, h.Address)
	}
	for _, h := range hosts {
		r := &rabbit{t: t, host: h, dir: t.TempDir()}
		for name, text := range map[string]string{
			"rabbitmq.conf": conf, "plugins": "[rabbitmq_management].", ".erlang.cookie": "KNOWNTOALLNODESOFTHETEST", "environment": "",
		} {
			if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o400); err != nil {
				t.Fatal(err)
			}
		}
		t.Cleanup(func() {
			r.Kill()
			_ = r.run("epmd", "-kill").Run() // epmd runs even if the node failed to start
		})
		r.Launch()
		nodes = append(nodes, r)
	}
	for _, r := range nodes {
		r.AwaitReady()
	}
	return nodes
}

// run returns a command that runs on the node's host with the node's environment.
func (r *rabbit) run(command ...string) *exec.Cmd {
	all := slices.Concat(r.host.Enter, command)
	c := exec.Command(all[0], all[1:]...)
	at := func(name string) string { return filepath.Join(r.dir, name) }
	c.Env = append(os.Environ(), "HOME="+r.dir, "PATH="+filepath.Join(rabbitHome(), "bin")+":"+os.Getenv("PATH"), "LANG=C.UTF-8",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+sbwt none +sbwtdcpu none +sbwtdio none", // the nodes share their cores
		"RABBITMQ_NODENAME="+r.Name(), "RABBITMQ_USE_LONGNAME=true",
		"RABBITMQ_MNESIA_BASE="+at("data"), "RABBITMQ_LOG_BASE="+at("logs"), "RABBITMQ_LOGS=-", "RABBITMQ_CONFIG_FILE="+at("rabbitmq.conf"),
		"RABBITMQ_ENABLED_PLUGINS_FILE="+at("plugins"), "RABBITMQ_CONF_ENV_FILE="+at("environment"),
		"RUNNING_UNDER_SYSTEMD=true", // the script execs the node, so signals reach it
	)
	c.SysProcAttr = system.Child()
	c.SysProcAttr.Setsid = true // Linux divides CPU time between sessions
	return c
}

func (r *rabbit) Launch() {
	r.t.Helper()
	log, err := os.OpenFile(filepath.Join(r.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		r.t.Fatal(err)
	}
	defer log.Close()
	r.cmd = r.run(rabbitServer())
	r.cmd.Stdout, r.cmd.Stderr = log, log
	if err := r.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	cmd, ended := r.cmd, make(chan struct{})
	r.ended = ended
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
}

func (r *rabbit) AwaitReady() {
	r.t.Helper()
	at, _ := r.Addresses()
	for began := time.Now(); time.Since(began) < 4*timeout; time.Sleep(100 * time.Millisecond) {
		select {
		case <-r.ended:
			r.t.Logf("%s exited during startup; starting it again", r.Name())
			r.Launch()
		default:
		}
		if _, err := request(r.t, r, http.MethodGet, "/api/overview", "", time.Second); err != nil {
			continue
		}
		if c, err := net.DialTimeout("tcp", at, time.Second); err == nil {
			_ = c.Close()
			return
		}
	}
	text, _ := os.ReadFile(filepath.Join(r.dir, "log"))
	r.t.Fatalf("%s is not ready:\n%s", r.Name(), text[max(0, len(text)-8000):])
}

func (r *rabbit) Restart() {
	r.t.Helper()
	r.Launch()
	r.AwaitReady()
}

func (r *rabbit) end(s syscall.Signal) {
	if r.cmd == nil {
		return
	}
	_ = r.cmd.Process.Signal(s)
	late := time.AfterFunc(timeout, func() { _ = r.cmd.Process.Kill() })
	defer late.Stop()
	<-r.ended
	r.cmd = nil
}

func (r *rabbit) Kill()        { r.end(syscall.SIGKILL) }
func (r *rabbit) Stop()        { r.end(syscall.SIGTERM) }
func (r *rabbit) Pid() int     { return r.cmd.Process.Pid }
func (r *rabbit) Name() string { return "rabbit@" + r.host.Address }
func (r *rabbit) Addresses() (amqp, http string) {
	return r.host.Address + ":5672", r.host.Address + ":15672"
}

// quorumInSync returns the number of replicas of a quorum queue that have caught up. RabbitMQ gives no
// answer while one is down.
func (s *scenario) quorumInSync(n server, queue string) (inSync int) {
	var members []struct {
		Written float64 `json:"Last Written"`
	}
	text, err := request(s.t, n, http.MethodGet, "/api/queues/quorum/%2F/"+queue+"/status", "", 10*time.Second)
	if err != nil || json.Unmarshal(text, &members) != nil {
		return 0
	}
	var newest float64
	for _, m := range members {
		newest = max(newest, m.Written)
	}
	for _, m := range members {
		if m.Written > newest-10*window { // the members answer at different moments
			inSync++
		}
	}
	return inSync
}

// keptLeft counts the messages that remain in keptQueue.
func (s *scenario) keptLeft() int {
	s.t.Helper()
	c := s.load.dial(s.t.Context())
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		s.t.Fatal(err)
	}
	deliveries, err := ch.Consume(keptQueue, "", false, false, false, false, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	seen := map[string]bool{}
	for len(seen) < kept {
		d, ok := receive(deliveries)
		if !ok {
			break
		}
		if strings.HasPrefix(string(d.Body), keptMark) {
			seen[string(d.Body)] = true
		}
	}
	return len(seen)
}
