package archive

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// VhostPart is the part of a broker's definitions that belongs to one virtual host.
type VhostPart struct {
	// Definitions has the format of the whole. Its lists of users and global parameters are empty, because those belong
	// to no virtual host.
	Definitions []byte
	Items       int // the number of items in Definitions, including the virtual host itself
	LeftOut     int // the number of items of other virtual hosts
	Unowned     int // the number of items that should name a virtual host and do not, as in the export of a single one

	vhost         string
	shovels       []string
	otherSettings int // how many items of LeftOut are policies and parameters
}

// PartOfVhost picks the items of one virtual host from definitions. It does not change the text of an item, so numbers
// keep their precision.
func PartOfVhost(definitions []byte, vhost string) (*VhostPart, error) {
	var sections map[string]json.RawMessage
	if err := json.Unmarshal(definitions, &sections); err != nil {
		return nil, err
	}
	part := &VhostPart{vhost: vhost}
	for section, text := range sections {
		var items []json.RawMessage
		if json.Unmarshal(text, &items) != nil { // a field such as the broker's version
			continue
		}
		kept := []json.RawMessage{}
		for _, item := range items {
			if part.takes(section, item) {
				kept = append(kept, item)
			}
		}
		part.Items += len(kept)
		sections[section], _ = json.Marshal(kept) // what was decoded can be encoded
	}
	if part.Unowned > 0 { // the export of a single virtual host still names that one in its policies and parameters
		part.LeftOut -= part.otherSettings
	}
	part.Definitions, _ = json.Marshal(sections)
	return part, nil
}

// takes reports whether an item of a section belongs to the part.
func (p *VhostPart) takes(section string, item json.RawMessage) bool {
	var fields struct{ Vhost, Name, Component string }
	_ = json.Unmarshal(item, &fields) // an item without a valid virtual host belongs to none
	if section == "vhosts" {
		fields.Vhost = fields.Name
	}
	if fields.Vhost != p.vhost {
		switch {
		case fields.Vhost != "":
			p.LeftOut++
			if section == "policies" || section == "parameters" {
				p.otherSettings++
			}
		case section != "users" && section != "global_parameters":
			p.Unowned++
		}
		return false
	}
	if fields.Component == shovelKind {
		p.shovels = append(p.shovels, PositionName(p.vhost, shovelKind, fields.Name, ""))
	}
	return true
}

// shovelKind is the component of a shovel's parameter, and also its kind as a link.
const shovelKind = "shovel"

// PositionName returns the name under which Manifest.Positions has the position of a link. node is empty unless the link
// comes from a node's configuration.
func PositionName(vhost, kind, name, node string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{vhost, kind, name, node}))
	return fmt.Sprintf("%x", sum[:16])
}

// Positions returns those of a manifest's positions that belong to the shovels of the virtual host.
func (p *VhostPart) Positions(all map[string]json.RawMessage) map[string]json.RawMessage {
	own := maps.Clone(all)
	maps.DeleteFunc(own, func(name string, _ json.RawMessage) bool { return !slices.Contains(p.shovels, name) })
	return own
}
