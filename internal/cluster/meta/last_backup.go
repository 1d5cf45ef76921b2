package meta

import "encoding/json"

// LastBackupParameter names the global parameter that holds a LastBackup.
const LastBackupParameter = "internal_last_backup"

// LastBackup describes the last scheduled backup that was complete. amqpd backup stores it once it has verified the file.
type LastBackup struct {
	Began    int64 `json:"began"`              // Unix time, by the clock of the node that took it
	Interval int64 `json:"interval,omitempty"` // seconds between backups; 0 if another program schedules them

	// Series is shared by the archives that may replace each other. Unlike the cluster's ID it is in no export or backup, so
	// a cluster that is rebuilt from those begins a new one.
	Series string `json:"series,omitempty"`
}

// LastBackup returns the last scheduled backup, and whether there has been one.
func (v *View) LastBackup() (last LastBackup, known bool) {
	p, exists := v.globals.get(LastBackupParameter)
	known = exists && json.Unmarshal(p.Value, &last) == nil && last.Began > 0
	return last, known
}
