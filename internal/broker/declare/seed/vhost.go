package seed

import (
	"fmt"
	"slices"

	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/stats/event"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// VhostLimits holds the limits that a new virtual host gets if its name matches Pattern.
type VhostLimits struct {
	Pattern *policy.Pattern
	Limits  []meta.Limit
}

// VhostUser is a user who gets a permission in each new virtual host whose name matches Pattern. A user
// who does not exist is created; one who does keeps their password and tags.
type VhostUser struct {
	Pattern    *policy.Pattern
	Name       string
	Password   string // "" allows no password login
	Tags       []string
	Permission auth.Permission
}

// VhostPolicy is an operator policy that a new virtual host gets if its name matches Pattern.
type VhostPolicy struct {
	Pattern *policy.Pattern
	Policy  policy.Policy // its Vhost is ignored
}

// VhostRules says what new virtual hosts get.
type VhostRules struct {
	Most            int // limits the number of virtual hosts; 0 means no limit
	Limits          []VhostLimits
	Users           []VhostUser
	Policies        []VhostPolicy
	EventVhost      string // the one that gets the event exchange, or ""
	PasswordHashing string // the algorithm for the passwords in Users
}

// Apply checks the virtual hosts that c creates in view against Most, and returns c
// with their default limits, users and policies and the event exchange added. These follow the virtual host directly, so that
// the rest of c, such as a definitions file, overrides them.
func (o *VhostRules) Apply(view *meta.View, c meta.Command) (meta.Command, error) {
	if o.Most+len(o.Limits)+len(o.Users)+len(o.Policies)+len(o.EventVhost) == 0 {
		return c, nil
	}
	var commands []meta.Command
	created, users := map[string]bool{}, newUsers{view: view, created: map[string]bool{}, hashing: o.PasswordHashing}
	for _, one := range defs.Flatten(c, nil) {
		commands = append(commands, one)
		if put, is := one.(meta.PutUser); is {
			users.created[put.User.Name] = true
		}
		put, is := one.(meta.PutVhost)
		name := put.Vhost.Name
		if _, exists := view.Vhost(name); !is || exists || created[name] {
			continue
		}
		if o.Most > 0 && view.Counts().Vhosts+len(created) >= o.Most {
			why := fmt.Sprintf("cannot create vhost '%s': vhost limit of %d is reached", name, o.Most)
			return nil, &meta.Error{Err: meta.ErrLimit, Kind: "vhost", Name: name, Why: why, Limit: int64(o.Most)}
		}
		created[name] = true
		access, err := users.admit(o.Users, name)
		if err != nil {
			return nil, err
		}
		commands = append(commands, slices.Concat(firstLimits(o.Limits, name), firstPolicies(o.Policies, name), access)...)
		if name == o.EventVhost {
			commands = append(commands, event.PutExchange(name))
		}
	}
	if len(commands) == len(defs.Flatten(c, nil)) {
		return c, nil
	}
	if _, merge := c.(meta.Merge); merge {
		return meta.Merge{Commands: commands}, nil
	}
	return meta.Batch{Commands: commands}, nil
}

// firstLimits returns the commands that apply the first rule matching a virtual host.
func firstLimits(rules []VhostLimits, vhost string) (commands []meta.Command) {
	for _, rule := range rules {
		if !rule.Pattern.MatchString(vhost) {
			continue
		}
		for _, limit := range rule.Limits {
			commands = append(commands, meta.PutVhostLimit{Vhost: vhost, Limit: limit})
		}
		break
	}
	return commands
}

// firstPolicies returns the commands that apply the rules matching a virtual host.
func firstPolicies(rules []VhostPolicy, vhost string) (commands []meta.Command) {
	for _, rule := range rules {
		if rule.Pattern.MatchString(vhost) {
			rule.Policy.Vhost = vhost
			commands = append(commands, meta.PutPolicy{Policy: rule.Policy, Operator: true})
		}
	}
	return commands
}

// newUsers tracks which users exist at some point of a command.
type newUsers struct {
	view    *meta.View
	created map[string]bool // since view
	hashing string
}

// admit returns the commands that apply the rules matching a virtual host.
func (u *newUsers) admit(rules []VhostUser, vhost string) (commands []meta.Command, err error) {
	for _, rule := range rules {
		if !rule.Pattern.MatchString(vhost) {
			continue
		}
		if _, exists := u.view.User(rule.Name); !exists && !u.created[rule.Name] {
			user := meta.User{Name: rule.Name, Tags: rule.Tags, HashingAlgorithm: meta.HashSHA256}
			if rule.Password != "" {
				if user.HashingAlgorithm, user.PasswordHash, err = auth.HashPassword(u.hashing, rule.Password); err != nil {
					return nil, fmt.Errorf("default user %s: %w", rule.Name, err)
				}
			}
			commands, u.created[rule.Name] = append(commands, meta.PutUser{User: user}), true
		}
		p := rule.Permission
		commands = append(commands, meta.PutPermission{Permission: meta.Permission{
			User: rule.Name, Vhost: vhost, Configure: p.Configure, Write: p.Write, Read: p.Read,
		}})
	}
	return commands, nil
}
