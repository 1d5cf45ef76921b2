package server

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"amqpd/internal/config"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/plumbing/tick"
)

// certificatePoll is the time between two readings of the certificates' files.
const certificatePoll = time.Second

// watchedFiles is a set of PEM files that are loaded together.
type watchedFiles struct {
	what  string // for the log
	paths func() []string
	load  func() error

	seen, tried pki.Contents // at the last reading, and at the last load
}

// watchFiles starts from the current contents of the files, so it must be called before they are first
// loaded.
func watchFiles(what string, paths func() []string, load func() error) *watchedFiles {
	now := pki.ReadContents(paths())
	return &watchedFiles{what: what, paths: paths, load: load, seen: now, tried: now}
}

// check loads the files if they have changed and were the same at the previous check, so that a
// renewal that writes them one by one is loaded once, as a whole. A failure is logged once.
func (w *watchedFiles) check(log *slog.Logger) {
	paths := w.paths()
	before := w.seen
	if w.seen = pki.ReadContents(paths); w.seen != before || w.seen == w.tried {
		return
	}
	w.tried = w.seen
	err := w.seen.Check()
	if err == nil {
		err = w.load()
	}
	if err != nil {
		log.Error("the files of "+w.what+" have changed but cannot be used; keeping the old ones", "files", strings.Join(paths, ","), "error", err)
		return
	}
	log.Info("reloaded "+w.what+", because their files have changed", "files", strings.Join(paths, ","))
}

// filesOf lists the files that the settings name.
func filesOf(groups ...config.TLSSettings) (paths []string) {
	for _, s := range groups {
		paths = append(paths, s.Options("", "").Files()...)
	}
	slices.Sort(paths)
	return slices.Compact(paths) // listeners often share their files
}

// watchCertificates checks the process's certificates until ctx is done. Nothing waits for it to end,
// because a reading may hang on a dead file system.
func (p *process) watchCertificates(ctx context.Context) {
	for len(p.watched) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-tick.Next(certificatePoll):
		}
		for _, w := range p.watched {
			w.check(p.log)
		}
	}
}

// certificateFiles returns the sets of files that c puts to use.
func (p *process) certificateFiles(c *config.Config) (all []*watchedFiles) {
	if c.ListensWithTLS() {
		paths := func() []string {
			c := c
			if p.settings != nil { // nil at the first reading
				c = p.settings.InEffect()
			}
			groups := []config.TLSSettings{c.TLS, c.WebTLS, c.MetricsTLS}
			for _, pl := range config.ProtocolPlugins {
				groups = append(groups, *pl.WebTLS().Field(c))
			}
			return filesOf(groups...)
		}
		all = append(all, watchFiles("the listeners' certificates", paths, func() error { return p.settings.Locked(p.certs.load) }))
	}
	if c.Cluster.Listen != "" && c.Cluster.TLS.Cert != "" {
		paths := func() []string { return filesOf(c.Cluster.TLS) }
		all = append(all, watchFiles("the cluster's certificates", paths, func() error { return p.membership.reloadCertificates() }))
	}
	return all
}
