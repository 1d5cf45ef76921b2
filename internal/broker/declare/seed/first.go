package seed

import (
	"fmt"
	"slices"

	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/stats/event"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/rollback"
)

// IsNew reports whether there are no virtual hosts and no users.
func IsNew(v *meta.View) bool {
	n := v.Counts()
	return n.Vhosts == 0 && n.Users == 0
}

// Differs reports whether own differs from what the command c of a first start creates. password is the default
// user's.
func Differs(own *meta.View, c meta.Command, password string) (bool, error) {
	first := meta.New()
	if _, err := first.Apply(c); err != nil {
		return false, fmt.Errorf("first start: %w", err)
	}
	// Ignore what differs in every first start: the password salt and the cluster's name and ID.
	var same []meta.Command
	for u := range first.View().Users() {
		mine, _ := defs.Directory{State: first}.User(u.Name)
		if had, ok := own.User(u.Name); ok && slices.Equal(had.Tags, mine.Tags) && isDefault(had, password) {
			same = append(same, meta.PutUser{User: *had})
		}
	}
	for p := range own.GlobalParameters() {
		if p.Name == meta.ClusterName || p.Name == meta.InternalClusterID {
			same = append(same, meta.PutGlobalParameter{Parameter: *p})
		}
	}
	if own.Finalized(rollback.Release) {
		same = append(same, meta.FinalizeUpgrade(rollback.Release))
	}
	lastBackup, backedUp := own.GlobalParameter(meta.LastBackupParameter)
	if backedUp { // a timer may back up a node that was never used
		same = append(same, meta.PutGlobalParameter{Parameter: *lastBackup})
	}
	for id := range meta.FindingRecords[struct{}](own, meta.StandbyPrefix) { // a standby may follow such a node too
		report, _ := own.GlobalParameter(meta.StandbyPrefix + id)
		same = append(same, meta.PutGlobalParameter{Parameter: *report})
	}
	if lineage, exists := own.GlobalParameter(meta.LineageParameter); exists {
		same = append(same, meta.PutGlobalParameter{Parameter: *lineage})
	}
	for v := range own.Vhosts() {
		if _, has := own.Exchange(v.Name, event.Exchange); has {
			if _, usual := first.View().Vhost(v.Name); !usual {
				same = append(same, meta.PutVhost{Vhost: meta.Vhost{Name: v.Name}})
			}
			same = append(same, event.PutExchange(v.Name))
		}
	}
	if _, err := first.Apply(meta.Batch{Commands: same}); err != nil {
		return false, fmt.Errorf("first start: %w", err)
	}
	return !slices.Equal(pairs(first.View()), pairs(own)), nil
}

// isDefault reports whether a user has the default password.
func isDefault(u *meta.User, password string) bool {
	return auth.VerifyPassword(auth.User{PasswordHash: u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm}, password)
}

// pairs returns the keys and values of all durable definitions.
func pairs(v *meta.View) (list []string) {
	_ = v.Dump(func(c meta.Change) error { list = append(list, c.Key, string(c.Value)); return nil })
	return list
}
