package server

import (
	"cmp"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/config"
)

// apply applies the settings that can change at runtime.
func (p *process) apply(c *config.Config) error {
	p.logs.setLevel(c.LogLevel)
	p.tune(c)
	if _, err := p.relisten(c); err != nil || p.certs == nil {
		return err
	}
	return p.certs.load(c)
}

// tune passes the settings and the limits of memory and disk to the broker.
func (p *process) tune(c *config.Config) {
	budget := p.memoryBudget(c)
	p.node.Tune(p.brokerOptions(c))
	p.node.SetLimits(broker.Limits{Memory: budget, DiskFree: c.DiskFreeLimit})
	p.watcher.SetLimits(budget, c.DiskFreeLimit)
}

// reloadTimeout is how long a reload may delay the handling of other signals.
const reloadTimeout = time.Second

// reload handles SIGHUP. A file that cannot be reread stays in use unchanged. If the disk hangs, the
// reload continues in the background.
func (p *process) reload(read func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.reloading.Lock()
		defer p.reloading.Unlock()
		read()
	}()
	select {
	case <-done:
	case <-time.After(reloadTimeout):
	}
}

// readAgain reloads everything that can change at runtime. The caller holds reloading.
func (p *process) readAgain() {
	p.logs.reopen()
	if err := cmp.Or(p.settings.Reload(), p.membership.reload(p.settings.InEffect())); err != nil {
		p.log.Error("reload failed in part", "error", err)
		return
	}
	p.log.Info("reloaded on SIGHUP")
}

// readCredentials is the part of readAgain that needs no broker: a node may be waiting because its
// secret is wrong. The caller holds reloading.
func (p *process) readCredentials() {
	p.logs.reopen()
	if err := p.membership.reload(p.settings.InEffect()); err != nil {
		p.log.Error("could not reload the cluster credentials; keeping the old ones", "error", err)
	}
}
