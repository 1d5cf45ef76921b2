//go:build !linux

package sysmon

// Demote does nothing, because only Linux has the policy.
func Demote() {}
