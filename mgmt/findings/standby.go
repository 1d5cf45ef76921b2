package findings

import (
	"fmt"
	"time"

	"amqpd/internal/api/standbyreport"
)

// ofStandbys finds the standbys that would not have a recent copy if the site were lost now.
func ofStandbys(s *Snapshot) (found []Finding) {
	for _, record := range standbyreport.Records(s.Definitions) {
		if f := ofStandby(&record, s.Date); f != nil {
			f.detail = record.ID
			found = append(found, *f)
		}
	}
	return found
}

// ofStandby returns nil for a standby that is well. A restart or a short flood is no finding.
func ofStandby(r *standbyreport.Record, now int64) *Finding {
	subject := "The standby on " + r.Name
	age := duration(time.Duration(r.PointAge) * time.Millisecond)
	point := either(r.HasPoint, "its last complete point was "+age+" old at its last report", "it has no complete point after "+age)
	look := "Run “amqpd standby status " + r.Dir + "” on " + r.Name + ", and read the standby's log."
	switch {
	case r.IsOverdue(now):
		silence := duration(elapsed(r.Received, now))
		summary := subject + either(r.Ended, " was stopped "+silence+" ago", " has not reported for "+silence)
		f := kindStandby.found(Warning, summary, "Check that “amqpd standby run” runs there, and can log in to this cluster. "+
			"If you have given up that standby, click Forget on the console’s Cluster page. "+
			"Without the console, run “amqpd ctl clear_global_parameter "+r.Parameter()+"”.")
		f.Since = r.Received
		return f
	case r.Error != "":
		return kindStandby.found(Warning, fmt.Sprintf("%s fails, and %s: %s", subject, point, r.Error), look)
	case r.IsLate():
		return kindStandby.found(Warning, subject+" is behind: "+point,
			"Messages may arrive faster than the link or the standby's disk can take them; --exclude leaves a busy queue out. "+look)
	case r.Lost != "":
		return kindStandby.found(Warning, subject+" has found damaged files: "+r.Lost,
			"It copies anew by itself. Check its disk, and then restart the standby to end this finding.")
	}
	return nil
}
