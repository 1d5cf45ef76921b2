package findings

import (
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
)

const (
	// A virtual host without a rate limit floods the cluster if it reaches both floodRate and floodShare.
	floodRate  = 1000 // messages per second
	floodShare = 0.8  // of all publishes

	freeSpace = "Free some space."
)

// Each of the vhostRules returns nil if all is well.
var vhostRules = []func(*Snapshot, *meta.Vhost) *Finding{quota, throttled, flood}

// ofUsage has the rules about virtual hosts and users that take too much.
func ofUsage(s *Snapshot) (list []Finding) {
	for v := range s.Definitions.Vhosts() {
		for _, rule := range vhostRules {
			f := rule(s, v)
			if f != nil {
				f.Vhost = v.Name
				list = append(list, *f)
			}
		}
	}
	for _, name := range s.Disk.ThrottledUsers {
		f := kindUserThrottled.found(Warning, "The user "+quoted(name)+" is slowed by max-publish-rate",
			"Its publishers wait, and nothing is dropped. Change it under Limits.")
		f.User = name
		list = append(list, *f)
	}
	return list
}

func quota(s *Snapshot, v *meta.Vhost) *Finding {
	stored := s.Disk.Vhosts[v.Name].Bytes()
	most, limited := v.Limit(meta.MaxStoredBytes)
	if !limited || float64(stored) < nearlyFull*float64(most) {
		return nil
	}
	advice := "No single queue is known to hold most of it."
	for _, h := range s.Disk.Largest {
		if h.Vhost == v.Name && h.Bytes >= stored/2 {
			advice = largestShare(&h) + " " + remedy(&h)
			break
		}
	}
	advice += " You can also raise max-stored-bytes."
	use := size(stored) + " of " + size(most)
	if stored < most {
		return kindQuota.found(Warning, quoted(v.Name)+" is near its quota: "+use, advice)
	}
	return kindQuota.found(Critical, quoted(v.Name)+" has reached its quota: "+use, "Its publishers are blocked. "+advice)
}

func throttled(s *Snapshot, v *meta.Vhost) *Finding {
	most, limited := v.Limit(meta.MaxPublishRate)
	use := s.Disk.Vhosts[v.Name]
	room, hasQuota := v.Limit(meta.MaxStoredBytes)
	blocked := hasQuota && use.Bytes() >= room // a higher rate would not help
	if !limited || !use.Throttled || blocked {
		return nil
	}
	return kindThrottled.found(Warning, quoted(v.Name)+" is slowed to "+count(most)+" messages a second",
		"Its publishers wait, and nothing is dropped. Raise max-publish-rate if they need more.")
}

func flood(s *Snapshot, v *meta.Vhost) *Finding {
	own, all := s.PublishRates[v.Name], 0.0
	_, limited := v.Limit(meta.MaxPublishRate)
	if limited || own < floodRate {
		return nil
	}
	for _, r := range s.PublishRates {
		all += r
	}
	if own == all || own < floodShare*all {
		return nil
	}
	return kindFlood.found(Info, quoted(v.Name)+" publishes most of the messages: "+rate(own)+" of "+rate(all),
		"If other virtual hosts suffer, give it a max-publish-rate.")
}

// diskCause says what fills a node's volume. It advises deleting messages only if one holder is the cause.
func diskCause(s *Snapshot, node string) string {
	volume := s.Disk.Volumes[node]
	if volume.Used == 0 {
		return freeSpace
	}
	const tooHigh = "The limit exceeds the whole volume: lower disk-free-limit."
	c, exceeds := s.Disk.Cause(s.Definitions, node), volume.Limit > volume.Used+volume.Free
	switch {
	case exceeds && c.Holder != nil:
		return tooHigh + " " + largestShare(c.Holder)
	case exceeds:
		return tooHigh
	case c.Holder != nil:
		return largestShare(c.Holder) + " " + remedy(c.Holder)
	case c.Messages >= max(c.Other, c.Outside):
		return "Message files take " + size(c.Messages) + ", but no single queue explains that."
	}
	where := either(c.Other >= c.Outside, "other files in the data directory", "files outside the data directory")
	return size(max(c.Other, c.Outside)) + " are in " + where + ", and only " + size(c.Messages) + " in message files. " +
		"Look for backups and logs, or enlarge the volume."
}

func largestShare(h *broker.DiskHolder) string {
	what := "the queue " + quoted(h.Name)
	switch h.Kind {
	case "stream":
		what = "the stream " + quoted(h.Name)
	case "delayed":
		what = "the delayed exchange " + quoted(h.Name)
	case "retained":
		what = "the retained messages"
	}
	return "The largest share, " + size(h.Bytes) + ", is in " + what + " of " + quoted(h.Vhost) + "."
}

func remedy(h *broker.DiskHolder) string {
	switch h.Kind {
	case "stream":
		return "Consuming does not shrink a stream: lower its retention."
	case "delayed":
		return "Its messages stay until they are due, or until the exchange is deleted."
	case "retained":
		return "Delete those that are no longer needed."
	}
	return "Consume or purge it."
}
