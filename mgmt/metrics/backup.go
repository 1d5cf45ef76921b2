package metrics

// lastBackupTime adds nothing before the first scheduled backup, so that no alert fires where none are made.
func lastBackupTime(s *scrape, out *page) {
	last, known := s.broker.Definitions().LastBackup()
	if known {
		out.add(nil, float64(last.Began))
	}
}

func backupInterval(s *scrape, out *page) {
	last, known := s.broker.Definitions().LastBackup()
	if known && last.Interval > 0 {
		out.add(nil, float64(last.Interval))
	}
}
