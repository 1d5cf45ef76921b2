package meta

import (
	"crypto/sha256"
	"fmt"
)

// An operator's pause of a shovel is a hidden parameter beside the shovel's own. So the pause outlasts a change of the
// shovel's definition, and an export stays readable for RabbitMQ. The mark is deleted together with the shovel.

const (
	componentShovel = "shovel"
	// PauseMarkPrefix begins the names of those marks. Their component is ComponentChecked.
	PauseMarkPrefix = "internal_shovel_paused_"
)

// PauseShovel pauses or resumes a dynamic shovel, and changes nothing if the shovel is in that state already. It fails with
// ErrNotFound if there is no such shovel.
type PauseShovel struct {
	Vhost, Name string
	Paused      bool
}

func (c PauseShovel) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.boolean(&c.Paused)
	return c
}

func (c PauseShovel) describe() Description {
	if c.Paused {
		return Description{"shovel.pause", c.Vhost, c.Name, ""}
	}
	return Description{"shovel.resume", c.Vhost, c.Name, ""}
}

func (c PauseShovel) apply(t *txn) error {
	p, exists := t.next.Parameter(c.Vhost, componentShovel, c.Name)
	switch {
	case !exists:
		return &Error{Err: ErrNotFound, Kind: "shovel", Vhost: c.Vhost, Name: c.Name}
	case t.next.IsPausedShovel(p) == c.Paused:
		return nil
	case c.Paused:
		return putPauseMark(c.Vhost, c.Name).apply(t)
	}
	return t.deletePauseMark(p)
}

func putPauseMark(vhost, shovel string) PutParameter {
	return PutParameter{Parameter{vhost, ComponentChecked, pauseMarkName(shovel), []byte("true")}}
}

// pauseMarkName hashes the shovel's name, which may itself be as long as a name can be.
func pauseMarkName(shovel string) string {
	return fmt.Sprintf("%s%x", PauseMarkPrefix, sha256.Sum256([]byte(shovel)))
}

// IsPausedShovel reports whether p, which may be nil, is a shovel that an operator has paused.
func (v *View) IsPausedShovel(p *Parameter) bool {
	if p == nil || p.Component != componentShovel {
		return false
	}
	_, marked := v.Parameter(p.Vhost, ComponentChecked, pauseMarkName(p.Name))
	return marked
}

// deletePauseMark deletes the mark of p, if p has one.
func (t *txn) deletePauseMark(p *Parameter) error {
	if !t.next.IsPausedShovel(p) {
		return nil
	}
	return DeleteParameter{p.Vhost, ComponentChecked, pauseMarkName(p.Name)}.apply(t)
}
