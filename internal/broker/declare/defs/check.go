package defs

import (
	"fmt"

	"amqpd/internal/cluster/meta"
)

// CheckParameters refuses a command that takes the number of parameters above the limit of their component.
func CheckParameters(view *meta.View, c meta.Command, limits map[string]int) error {
	var counts map[string]int
	for _, c := range Flatten(c, nil) {
		put, is := c.(meta.PutParameter)
		p := &put.Parameter
		limit, limited := limits[p.Component]
		if !is || !limited {
			continue
		}
		if _, exists := view.Parameter(p.Vhost, p.Component, p.Name); exists {
			continue
		}
		if counts == nil {
			counts = CountParameters(view)
		}
		if counts[p.Component]++; counts[p.Component] > limit {
			why := fmt.Sprintf("component %s is limited to %d parameters", p.Component, limit)
			return &meta.Error{Err: meta.ErrInvalid, Kind: "parameter", Vhost: p.Vhost, Name: p.Name, Why: why}
		}
	}
	return nil
}

// CountParameters counts the parameters of all virtual hosts, by component.
func CountParameters(view *meta.View) map[string]int {
	counts := map[string]int{}
	for v := range view.Vhosts() {
		for p := range view.Parameters(v.Name) {
			counts[p.Component]++
		}
	}
	return counts
}
