package linkrunner

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/amqpclient"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// A URI without a host gives a link all rights in the virtual host that it names, so whoever sets such a parameter
// must have access to that virtual host. Earlier releases stored these parameters unchecked. A parameter that reaches
// into another virtual host therefore runs only with a mark: a hidden parameter that holds the hash of the checked value.

// LocalVhosts returns the virtual hosts of this cluster that a link's parameter enters without a password.
func LocalVhosts(p *meta.Parameter) (vhosts []string) {
	if !slices.Contains(amqpclient.Components, p.Component) {
		return nil
	}
	for _, u := range amqpclient.URIsIn(p.Vhost, p.Value) {
		if u.Local() && !slices.Contains(vhosts, u.Vhost) {
			vhosts = append(vhosts, u.Vhost)
		}
	}
	return vhosts
}

// foreignVhost returns one of LocalVhosts that is not the parameter's own.
func foreignVhost(p *meta.Parameter) (string, bool) {
	for _, name := range LocalVhosts(p) {
		if name != p.Vhost {
			return name, true
		}
	}
	return "", false
}

func markOf(p *meta.Parameter) meta.Parameter {
	return meta.Parameter{
		Vhost: p.Vhost, Component: meta.ComponentChecked, Name: fmt.Sprintf("%x", sha256.Sum256([]byte(p.Component+"/"+p.Name))),
		Value: fmt.Appendf(nil, `"%x"`, sha256.Sum256(p.Value)),
	}
}

// CheckLinkParameter returns why the link of a parameter may not run, or nil.
func CheckLinkParameter(view *meta.View, p *meta.Parameter) error {
	vhost, foreign := foreignVhost(p)
	if !foreign {
		return nil
	}
	want := markOf(p)
	if mark, marked := view.Parameter(want.Vhost, want.Component, want.Name); marked && string(mark.Value) == string(want.Value) {
		return nil
	}
	return fmt.Errorf("%s '%s' was stored before amqpd checked rights, and enters vhost '%s' without a password; "+
		"it runs once a user with access to that vhost sets it again", p.Component, p.Name, vhost)
}

// PutChecked stores a parameter. The caller must have checked that who may enter all its LocalVhosts.
// Its links start even if a restore has left them paused.
func (r *Runner) PutChecked(apply Apply, p meta.Parameter) error {
	if err := r.putWithMark(apply, p); err != nil {
		return err
	}
	return r.resumeLinksOf(apply, &p)
}

func (r *Runner) putWithMark(apply Apply, p meta.Parameter) error {
	commands := WithMarks([]meta.Command{meta.PutParameter{Parameter: p}})
	if len(commands) == 1 {
		return apply(commands[0])
	}
	r.deleteOrphanedMarks(p.Vhost)
	return apply(meta.Batch{Commands: commands})
}

// WithMarks adds the marks of the parameters that commands set.
func WithMarks(commands []meta.Command) []meta.Command {
	all := make([]meta.Command, 0, len(commands))
	for _, c := range commands {
		if put, is := c.(meta.PutParameter); is {
			if _, foreign := foreignVhost(&put.Parameter); foreign {
				all = append(all, meta.PutParameter{Parameter: markOf(&put.Parameter)})
			}
		}
		all = append(all, c)
	}
	return all
}

// deleteOrphanedMarks deletes the marks of deleted parameters. They are harmless, but must not pile up.
func (r *Runner) deleteOrphanedMarks(vhost string) {
	view, used := r.node.View(), map[string]bool{}
	for p := range view.Parameters(vhost) {
		if slices.Contains(amqpclient.Components, p.Component) {
			used[markOf(p).Name], used[pauseMarkOf(p).Name] = true, true
		}
	}
	var orphans []meta.Command
	for p := range view.Parameters(vhost) {
		isMark := p.Component == meta.ComponentChecked && !strings.HasPrefix(p.Name, meta.AppliedPrefix) &&
			!strings.HasPrefix(p.Name, meta.PauseMarkPrefix)
		if isMark && !used[p.Name] && len(orphans) < peer.CommandsPerProposal {
			orphans = append(orphans, meta.DeleteParameter{Vhost: vhost, Component: p.Component, Name: p.Name})
		}
	}
	if orphans != nil {
		_ = r.host.Apply(meta.Batch{Commands: orphans}) // the next call tries again
	}
}
