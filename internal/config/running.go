package config

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"amqpd/mgmt"
)

// Running holds the settings of a running node. They can be reloaded from their sources, and a single
// setting can be overridden until the next start.
type Running struct {
	log *slog.Logger
	// read rereads flags, environment and settings file. It is nil if that is not possible.
	read func() (*Config, error)
	// apply puts settings into effect. After an error, only some of them may be.
	apply func(*Config) error

	mu      sync.Mutex
	now     *Config           // guarded by mu; the settings in effect; replaced, never modified
	sources map[string]string // guarded by mu; the values last read from the sources
	shown   []mgmt.Setting    // guarded by mu; the result of Settings, or nil after a change
}

// NewRunning starts with c in effect.
func NewRunning(c *Config, log *slog.Logger, apply func(*Config) error) *Running {
	return &Running{log: log, read: c.again, apply: apply, now: c, sources: c.texts}
}

// InEffect returns the current settings.
func (r *Running) InEffect() *Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now
}

// Locked calls f with the current settings, which do not change until it returns.
func (r *Running) Locked(f func(*Config) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return f(r.now)
}

// TryLocked is like Locked, but does nothing while the settings are in use.
func (r *Running) TryLocked(f func(*Config)) {
	if r.mu.TryLock() {
		defer r.mu.Unlock()
		f(r.now)
	}
}

// Reload applies the settings that have changed in the sources since they were last read, so a value
// set over HTTP survives. A changed setting that needs a restart is logged on each reload.
// Certificates and the memory size are always reread.
func (r *Running) Reload() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	changes := map[string]string{}
	if r.read != nil {
		next, err := r.read()
		if err == nil {
			err = next.check()
		}
		if err != nil {
			return fmt.Errorf("the settings stay as they were: %w", err)
		}
		for _, s := range settings {
			switch text := next.texts[s.key]; {
			case s.changes == atStart && text != r.now.texts[s.key]:
				r.log.Warn("this setting needs a restart", "setting", s.key, "value", s.shown(text), "in_force", s.shown(r.now.texts[s.key]))
			case s.changes != atStart && text != r.sources[s.key]:
				changes[s.key] = text
			}
		}
		r.sources, r.shown = next.texts, nil
	}
	return r.change(changes)
}

// change applies new values and logs them. The caller holds mu.
func (r *Running) change(changes map[string]string) error {
	next := *r.now
	next.texts = maps.Clone(r.now.texts)
	for _, s := range settings {
		text, changed := changes[s.key]
		if !changed {
			continue
		}
		if err := s.set(&next, text); err != nil {
			return fmt.Errorf("%s: %q %w", s.key, s.shown(text), err)
		}
		next.texts[s.key] = text
	}
	if err := next.check(); err != nil {
		return err
	}
	err := r.apply(&next)
	if err != nil && len(changes) > 0 {
		return errors.Join(err, r.apply(r.now))
	}
	for _, s := range settings {
		if text, changed := changes[s.key]; changed {
			r.log.Info("setting changed", "setting", s.key, "value", s.shown(text), "before", s.shown(r.now.texts[s.key]))
		}
	}
	r.now, r.shown = &next, nil
	return err
}

// Settings implements mgmt.Settings.
func (r *Running) Settings() []mgmt.Setting {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shown == nil {
		r.shown = r.describe()
	}
	return slices.Clone(r.shown)
}

// describe lists the settings. Hiding their secrets takes longer than a whole request for /api/nodes. The caller holds mu.
func (r *Running) describe() []mgmt.Setting {
	list := make([]mgmt.Setting, len(settings))
	for i, s := range settings {
		list[i] = mgmt.Setting{
			Name: s.key, Value: s.shown(r.now.texts[s.key]), Configured: s.shown(r.sources[s.key]), Default: s.def,
			Form: s.kind, Unit: s.unit, Changes: string(s.changes), Doc: s.doc,
		}
	}
	return list
}

// Set implements mgmt.Settings.
func (r *Running) Set(name, value string) error {
	i := slices.IndexFunc(settings, func(s setting) bool { return s.key == name })
	if i < 0 {
		return mgmt.ErrNoSetting
	}
	switch settings[i].changes {
	case atStart:
		return fmt.Errorf("%s cannot change while the node runs; change it where the node is configured and restart", name)
	case onSIGHUP:
		return fmt.Errorf("%s cannot be set over HTTP; change it where the node is configured and send SIGHUP", name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.change(map[string]string{name: value})
}
