package audit

import (
	"strconv"
	"strings"
)

// factsInDetail returns the facts of a record that release 0.9.0 or an earlier one has stored. Those releases had them only
// in the record's detail.
func factsInDetail(r *Record) (f Facts) {
	count := func(key string) {
		n, err := strconv.ParseInt(field(r.Detail, key), 10, 64)
		if err == nil {
			f.Messages = &n
		}
	}
	switch r.Action {
	case "queue.purge", "message.delete":
		count("messages")
	case "transfer.begin", "transfer.end":
		f.readTransfer(r.Detail)
	case "message.publish":
		f.Target = field(r.Detail, "to")
	case "binding.put", "binding.delete":
		f.Queue = field(r.Detail, "queue")
	case "policy.put", "operator-policy.put":
		f.Pattern, f.ApplyTo, f.Priority = field(r.Detail, "pattern"), field(r.Detail, "apply-to"), field(r.Detail, "priority")
		_, f.Definition, _ = strings.Cut(r.Detail, " definition=")
	}
	return f
}

// readTransfer reads a detail such as "id=7 action=move to=queue:old orders state=done moved=2 failed=0". The destination is
// not quoted, and may contain spaces.
func (f *Facts) readTransfer(detail string) {
	request, result, _ := strings.Cut(detail, " state=")
	result = "state=" + result
	f.Transfer, f.Stopped = field(request, "action"), field(result, "state") == "stopped"
	f.Failed, _ = strconv.ParseInt(field(result, "failed"), 10, 64) // 0 at the beginning of a transfer
	moved, err := strconv.ParseInt(field(result, "moved"), 10, 64)
	if err == nil {
		f.Messages = &moved
	}
	_, to, _ := strings.Cut(request, " to=")
	to, _, _ = strings.Cut(to, " key:")
	f.Target, f.Destination, _ = strings.Cut(strings.TrimSuffix(to, "-of-first-death"), ":")
}

// field returns the value of a key in the detail of a record, which consists of pairs such as key=7 and key="a b".
func field(detail, key string) string {
	for detail != "" {
		name, rest, _ := strings.Cut(detail, "=")
		value, after, _ := strings.Cut(rest, " ")
		if strings.HasPrefix(rest, `"`) {
			quoted, _ := strconv.QuotedPrefix(rest) // "" if the detail was cut short
			value, _ = strconv.Unquote(quoted)
			after = strings.TrimPrefix(rest[len(quoted):], " ")
		}
		if name == key {
			return value
		}
		detail = after
	}
	return ""
}
