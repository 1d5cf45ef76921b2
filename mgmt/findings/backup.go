package findings

import "time"

// These agree with the alert AmqpdBackupOld in packaging/alerts.yml.
const (
	backupSlack = 30 * time.Minute // beyond two intervals
	dailyBackup = 26 * time.Hour   // for a timer, whose interval is not known
)

// ofBackups finds a schedule of backups that has stopped. A cluster that never had one has no finding.
func ofBackups(s *Snapshot) []Finding {
	last, known := s.Definitions.LastBackup()
	age, interval := elapsed(last.Began*1000, s.Date), time.Duration(last.Interval)*time.Second
	if !known || age <= either(interval > 0, 2*interval+backupSlack, dailyBackup) {
		return nil
	}
	summary := "The last scheduled backup began " + duration(age) + " ago" + either(interval > 0, ", and one is due every "+duration(interval), "")
	return []Finding{*kindBackupLate.found(Warning, summary, "Check that “amqpd backup” still runs, and read its output. "+
		"If you have given up the schedule, run “amqpd ctl clear_global_parameter internal_last_backup”.")}
}
