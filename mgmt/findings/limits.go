package findings

import (
	"fmt"
	"time"

	"amqpd/internal/api/limituse"
)

// ofLimits finds the limits that are near or reached, and the dates that are near or past. now is in Unix ms.
func ofLimits(uses []limituse.Use, now int64) (found []Finding) {
	for i := range uses {
		switch u := &uses[i]; {
		case u.ExpiresSoon(now):
			found = append(found, ofExpiry(u, now))
		case u.Near() && !u.Covered:
			found = append(found, ofLimit(u))
		}
	}
	return found
}

func limitKey(k *Kind, u *limituse.Use) Key {
	return Key{
		Kind: k, Name: u.Limit, Node: u.Node, detail: u.Scope + " " + u.Name,
		Vhost: either(u.Scope == limituse.Vhost, u.Name, ""), User: either(u.Scope == limituse.User, u.Name, ""),
	}
}

func ofExpiry(u *limituse.Use, now int64) Finding {
	left := time.Duration(u.ExpiresAt-now) * time.Millisecond
	when := either(left > 0, "expires in "+duration(left), "expired "+duration(-left)+" ago")
	return Finding{
		Key: limitKey(kindExpiry, u), Severity: either(left > 0, Warning, Critical),
		Summary: fmt.Sprintf("A %s of %s on %s %s", u.Unit, u.Name, u.Node, when),
		Advice:  "Renew it: TLS handshakes that check it fail once it has expired. The node rereads a changed file without a restart.",
	}
}

func ofLimit(u *limituse.Use) Finding {
	amount := count(u.Used) + " of " + count(u.Max) + " " + u.Unit
	if u.Unit == "bytes" {
		amount = size(u.Used) + " of " + size(u.Max)
	}
	reached := u.Used >= u.Max
	f := Finding{
		Key: limitKey(kindLimit, u), Severity: either(reached, Critical, Warning),
		Summary: fmt.Sprintf("%s %s %s: %s", limitOwner(u), either(reached, "has reached", "is near"), u.Limit, amount),
		Advice:  "At the limit, more are refused. Free what is not needed, or raise " + u.Limit + ".",
	}
	switch {
	case u.Limit == limituse.Disk:
		f.Summary = fmt.Sprintf("%s has %s of disk space left before %s", limitOwner(u), size(u.Max-u.Used), u.Limit)
		f.Advice = "At the limit, all publishers are blocked. Free some space, or enlarge the disk."
	case u.Limit == limituse.Memory:
		f.Advice = "At the limit, all publishers are blocked. The node's page shows what uses its memory."
	case u.Limit == limituse.OpenFiles:
		f.Advice = "At the limit, new connections wait. Close those that are not needed, or raise the process's limit (ulimit -n, LimitNOFILE)."
	case u.Limit == limituse.StreamOffsets:
		f.Advice = "The stream stores no offset under a new consumer name. Remove unused names with “amqpd ctl delete_stream_names”."
	case u.Scope == limituse.Connection:
		f.Advice = "At the limit, the client can open no more. Check that it closes the " + u.Unit + " that it no longer needs."
	}
	holder := LargestHolder(u)
	if holder != "" {
		f.Related = []Fact{{Text: holder, User: u.Largest.User}}
	}
	return f
}

// limitOwner names what a limit applies to, at the start of a sentence.
func limitOwner(u *limituse.Use) string {
	switch u.Scope {
	case limituse.Vhost:
		return "Virtual host " + quoted(u.Name)
	case limituse.User:
		return "User " + quoted(u.Name)
	case limituse.Node:
		return "Node " + u.Node
	case limituse.Listener:
		return "The listener " + u.Name + " of " + u.Node
	case limituse.Connection:
		return "A connection to " + u.Node
	}
	return either(u.Name == "", "The cluster", "The component "+quoted(u.Name))
}

// LargestHolder says in a sentence who has the most of a limit. It returns "" if that is not known.
func LargestHolder(u *limituse.Use) string {
	h := u.Largest
	if h.Count == 0 {
		return ""
	}
	share := either(h.Count >= u.Used, "all", either(u.Summed, "at least ", "")+count(h.Count))
	from := either(h.FromHost == h.Count, "", count(h.FromHost)+" ") + "from " + h.Host
	name := either(h.Name == "", "", " under the name "+quoted(h.Name))
	return fmt.Sprintf("User %s has %s of them, %s%s.", quoted(h.User), share, from, name)
}
