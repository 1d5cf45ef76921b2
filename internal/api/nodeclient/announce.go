package nodeclient

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// A second node on a machine has a data directory that no command can guess. So a running node leaves a symbolic link to its
// data directory in its user's home, under the node's name and a suffix that is new for each start:
//
//	~/.local/state/amqpd/nodes/second@host.K7Q2XA -> /srv/second/amqpd
//
// A link only says where to look. The socket in the data directory still decides who may give commands.

// linksDir is the directory of the links, relative to a home directory.
const linksDir = ".local/state/amqpd/nodes"

// serviceUsers are the users that packages create for a node. Root's commands find their nodes too. They do not look into the
// homes of all users, because any user could then pose as a node, and receive the passwords that root sets.
var serviceUsers = []string{"rabbitmq", "amqpd"}

// Announce lets the commands of this user find a node by its name, until withdraw is called. The node must be listening on the
// socket in dir. A node in one of the usual places needs no link.
func Announce(name, dir string) (withdraw func(), err error) {
	withdraw = func() {}
	dir, err = filepath.Abs(dir)
	if err != nil || slices.Contains(defaultDirs, dir) {
		return withdraw, err
	}
	links := filepath.Join(ownHome(), linksDir)
	if !filepath.IsAbs(links) {
		return withdraw, errors.New("the user has no home directory")
	}
	if err := os.MkdirAll(links, 0o700); err != nil {
		return withdraw, err
	}
	for _, a := range readLinks(links) {
		if a.dir == dir || a.hasEnded() { // a node that is killed leaves its link behind
			_ = os.Remove(a.link)
		}
	}
	link := filepath.Join(links, url.PathEscape(name)+"."+rand.Text()[:6])
	if err := os.Symlink(dir, link); err != nil {
		return withdraw, err
	}
	return func() { _ = os.Remove(link) }, nil
}

// ownHome returns the home directory of this user, or "". A service manager may leave HOME unset.
func ownHome() string {
	if home := os.Getenv("HOME"); home != "" {
		return home
	}
	if u, err := user.Current(); err == nil {
		return u.HomeDir
	}
	return ""
}

// announcement is one node's link.
type announcement struct{ link, name, dir string }

// hasEnded reports whether nothing listens in the announced directory.
func (a announcement) hasEnded() bool {
	conn, err := Dial(a.dir)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// readLinks returns the announcements in a directory of links.
func readLinks(links string) (all []announcement) {
	entries, _ := os.ReadDir(links) // most users have no such directory
	for _, entry := range entries {
		link := filepath.Join(links, entry.Name())
		name, badName := url.PathUnescape(strings.TrimSuffix(entry.Name(), filepath.Ext(entry.Name())))
		dir, badLink := os.Readlink(link)
		if badName == nil && badLink == nil {
			all = append(all, announcement{link, name, dir})
		}
	}
	return all
}

// announced returns the running nodes that this user's commands can find, and that a name may mean. "" means all.
func announced(wanted string) (running []announcement) {
	homes := []string{ownHome()}
	for _, name := range serviceUsers {
		if u, err := user.Lookup(name); err == nil && os.Geteuid() == 0 {
			homes = append(homes, u.HomeDir)
		}
	}
	for _, home := range homes {
		if !filepath.IsAbs(home) {
			continue
		}
		for _, a := range readLinks(filepath.Join(home, linksDir)) {
			known := slices.ContainsFunc(running, func(other announcement) bool { return other.dir == a.dir })
			if means(wanted, a.name) && !known && !a.hasEnded() {
				running = append(running, a)
			}
		}
	}
	return running
}

// byName connects to the announced node of that name. The error is fs.ErrNotExist if there is none.
func byName(ctx context.Context, wanted string) (*Client, error) {
	switch found := announced(wanted); len(found) {
	case 0:
		return nil, fs.ErrNotExist
	case 1:
		return local(ctx, found[0].dir, true)
	default:
		return nil, fmt.Errorf("%s may mean %s; choose one with --data-dir", wanted, describe(found))
	}
}

// describe lists nodes for a person.
func describe(nodes []announcement) string {
	var texts []string
	for _, a := range nodes {
		texts = append(texts, a.name+" in "+a.dir)
	}
	return strings.Join(texts, " or ")
}
