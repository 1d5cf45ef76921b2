package diskuse

import (
	"log/slog"
	"slices"

	"amqpd/internal/cluster/meta"
)

// Volume describes the file system of a node's data directory, in bytes. It is zero if that is not known.
type Volume struct {
	Used, Free int64
	Limit      int64 // of the disk alarm
}

// Cause says what takes the space on a node's volume, in bytes.
type Cause struct {
	Messages int64   // the files of queues and streams
	Other    int64   // the rest of the data directory
	Outside  int64   // the rest of the volume
	Holder   *Holder // the one that is worth shrinking, or nil
}

const (
	minCulprit = 4 << 20   // bytes below which a holder explains no full disk
	reserved   = 128 << 20 // bytes of message files that may be allocated ahead, or not worth compacting
)

// Cause explains the disk use of a node. It blames a holder only if that has most of the node's messages, and is larger
// than all other files on the volume together.
func (r *Report) Cause(view *meta.View, node string) Cause {
	files, volume := r.Files[node], r.Volumes[node]
	c := Cause{
		Messages: files["messages"] + files["streams"] + files["transient"],
		Other:    files["definitions"] + files["history"] + files["other"],
	}
	c.Outside = max(volume.Used-c.Messages-c.Other, 0)
	here := slices.DeleteFunc(slices.Clone(r.Largest), func(h Holder) bool { return !h.isOn(view, node) })
	if len(here) == 0 {
		return c
	}
	var stored int64
	for _, h := range here {
		stored += h.Bytes
	}
	needed := c.Other + c.Outside
	if volume.Limit > volume.Used+volume.Free { // the volume is not what is full, so only the data directory counts
		needed = files["other"]
	}
	if here[0].Bytes >= max(minCulprit, needed, stored/2, (c.Messages-reserved)/2) {
		c.Holder = &here[0]
	}
	return c
}

// isOn reports whether a node leads the holder or has a replica of it.
func (h *Holder) isOn(view *meta.View, node string) bool {
	if h.Node == node || h.Kind == "retained" || h.Kind == "delayed" {
		return h.Node == node
	}
	q, exists := view.Queue(h.Vhost, h.Name)
	n, member := view.NodeNamed(node)
	if !exists || !member {
		return false
	}
	p, placed := view.Placement(q.ID)
	return placed && (p.InSync | p.Target).Has(n.Number)
}

// Log explains a disk alarm.
func (c Cause) Log(log *slog.Logger) {
	log = log.With("message_bytes", c.Messages, "other_bytes_in_data_dir", c.Other, "bytes_outside_data_dir", c.Outside)
	switch h := c.Holder; {
	case h != nil:
		log.Warn("low on disk space: this stores the most; list_disk_use shows the rest",
			"vhost", h.Vhost, "name", h.Name, "kind", h.Kind, "bytes", h.Bytes)
	case c.Messages >= max(c.Other, c.Outside):
		log.Warn("low on disk space: no single queue explains it; see list_disk_use")
	case c.Other >= c.Outside:
		log.Warn("low on disk space: files in the data directory that hold no messages take the most")
	default:
		log.Warn("low on disk space: files outside the data directory take the most")
	}
}
