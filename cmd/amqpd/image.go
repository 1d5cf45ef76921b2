package main

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/config"
)

// A command that `docker exec` starts has the container's variables, but lacks the node's flags and the variables that the
// entry point or a start script has added. So a node in the image writes down how it was started, and commands read that record.

var (
	// imageMarker is a file that only the container image has.
	imageMarker = "/usr/share/amqpd/image"
	// recordDir is writable in every container, whatever its user is, and also with a read-only root file system.
	recordDir = "/dev/shm"
)

// startRecord says how the container's node was started.
type startRecord struct {
	Flags, Defaults map[string]string
	Variables       []string // as NAME=value
	Name, DataDir   string
}

// recordPath returns the record's file. Containers can share recordDir, so the name includes the mount namespace.
func recordPath() string {
	namespace, _ := os.Readlink("/proc/self/ns/mnt") // without /proc, all containers use one name
	return filepath.Join(recordDir, "amqpd-node-"+strings.Trim(namespace, "mnt:[]"))
}

// recordStart writes the record, unless another node of this container has done so. The node locks the file until it calls
// withdraw or is killed, which tells a current record from a stale one. Outside the image, recordStart does nothing.
func recordStart(in config.Input) (withdraw func(), err error) {
	withdraw = func() {}
	if !exists(imageMarker) || runningNode() != nil {
		return withdraw, nil
	}
	c, err := config.Load(in, "data-dir", "node-name")
	if err != nil {
		return withdraw, nil //nolint:nilerr // the start reports invalid settings
	}
	record := startRecord{Flags: in.Flags, Defaults: in.Defaults, Name: c.NodeName, DataDir: c.DataDir}
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "AMQPD_") || strings.HasPrefix(variable, "RABBITMQ_") {
			record.Variables = append(record.Variables, variable)
		}
	}
	path := recordPath()
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return withdraw, err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // settings may hold passwords
	if err != nil {
		return withdraw, err
	}
	withdraw = func() {
		_ = os.Remove(path) // a record without a lock is ignored anyway
		_ = file.Close()
	}
	if err := json.NewEncoder(file).Encode(record); err != nil {
		return withdraw, err
	}
	return withdraw, syscall.Flock(int(file.Fd()), syscall.LOCK_EX)
}

// runningNode returns the record of the node that runs in this container, or nil.
func runningNode() *startRecord {
	if !exists(imageMarker) {
		return nil
	}
	file, err := os.Open(recordPath())
	if err != nil {
		return nil
	}
	defer file.Close()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	}
	var record startRecord
	if err := json.NewDecoder(file).Decode(&record); err != nil {
		return nil
	}
	return &record
}

// exportVariables gives this process the node's variables, except for those that the process has already.
func (r *startRecord) exportVariables() {
	for _, variable := range r.Variables {
		name, value, _ := strings.Cut(variable, "=")
		setIfEmpty(name, value)
	}
}

// aimAtContainerNode lets a command that connects to a node find the container's node in an unusual data directory. Such a
// node announces itself under its name. Setting the name, and not the directory, keeps --node working for other nodes.
func aimAtContainerNode() {
	record := runningNode()
	isNamed := nodeclient.OverrulingVariable() != "" || os.Getenv("RABBITMQ_NODE_NAME") != "" // the second is Bitnami's
	if record == nil || isNamed {
		return
	}
	if !slices.Contains(nodeclient.Target{}.Dirs(), record.DataDir) {
		os.Setenv("RABBITMQ_NODENAME", record.Name)
	}
}

func setIfEmpty(name, value string) {
	if os.Getenv(name) == "" {
		os.Setenv(name, value)
	}
}
