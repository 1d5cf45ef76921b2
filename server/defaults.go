package server

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"

	"amqpd/internal/config"
	"amqpd/internal/config/rabbitconf"
)

// freePort is the default address of a guest's listeners.
const freePort = "127.0.0.1:0"

// load reads and checks the settings. temporary is a directory that the caller must remove, also after an
// error, or "".
func (o Options) load() (c *config.Config, temporary string, err error) {
	flags := maps.Clone(o.Settings)
	if o.Process == nil {
		c, temporary, err = loadGuest(flags)
	} else {
		c, err = config.Load(config.Input{Flags: flags, Defaults: maps.Clone(o.Process.Defaults), Env: rabbitconf.ProcessEnvironment()})
	}
	if err != nil {
		return nil, temporary, err
	}
	if c.PprofListen != "" && (o.Process == nil || o.Process.Profiles == nil) {
		return nil, temporary, errors.New("pprof-listen: an embedded node serves no profiles; import net/http/pprof in the program instead")
	}
	return c, temporary, c.CheckStart()
}

// loadGuest reads the settings with defaults under which any number of nodes can share a machine.
func loadGuest(flags map[string]string) (c *config.Config, temporary string, err error) {
	in := config.Input{Flags: flags, Listen: freePort, Defaults: map[string]string{
		"amqp-listen": freePort, "http-listen": freePort, "metrics-listen": freePort,
	}}
	if c, err = config.Load(in, "data-dir"); err != nil {
		return nil, "", err
	}
	if c.IsDefault("data-dir") {
		if temporary, err = os.MkdirTemp("", "amqpd-"); err != nil {
			return nil, "", err
		}
		in.Defaults["data-dir"] = temporary
	}
	dir, err := filepath.Abs(cmp.Or(temporary, c.DataDir))
	if err != nil {
		return nil, temporary, err
	}
	// The members of a cluster need different names, and a node needs the same one after a restart.
	in.Defaults["node-name"] = fmt.Sprintf("amqpd-%08x@localhost", crc32.ChecksumIEEE([]byte(dir)))
	c, err = config.Load(in)
	return c, temporary, err
}
