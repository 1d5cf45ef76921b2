package cluster

import (
	"net/url"
	"slices"
	"strings"
)

// A feature is a named change to what nodes say to each other. Each process lists its features when it
// registers, and a feature is on while every registered member has it, whether that member is up or
// down. So a rolling upgrade turns it on with the last node, without a step by the operator.

// featuresPrefix separates the features from the version in registration.Version. They cannot have a
// field of their own, because a node of an earlier release would drop it from the snapshots that it
// sends.
const featuresPrefix = " features="

// withFeatures returns the value of registration.Version.
func withFeatures(version string, features []string) string {
	if len(features) == 0 {
		return version
	}
	return version + featuresPrefix + strings.Join(features, ",")
}

// release splits r.Version into the version and the features.
func (r registration) release() (version string, features []string) {
	version, list, found := strings.Cut(r.Version, featuresPrefix)
	if !found {
		return version, nil
	}
	return version, slices.DeleteFunc(strings.Split(list, ","), func(f string) bool { return strings.HasPrefix(f, zonePrefix) })
}

// zonePrefix marks the node's zone, which ends the list of features so that earlier releases keep it too.
const zonePrefix = "zone="

// withZone adds a zone, if there is one, to a list of features.
func withZone(features []string, zone string) []string {
	if zone == "" {
		return features
	}
	return append(slices.Clone(features), zonePrefix+url.QueryEscape(zone))
}

// zone returns the Config.Zone of the registered process.
func (r registration) zone() string {
	_, escaped, _ := strings.Cut(r.Version, zonePrefix)
	zone, _ := url.QueryUnescape(escaped) // withZone has escaped it
	return zone
}

// requiredFeatures returns the features that a node needs to read the Raft log.
func (c *Config) requiredFeatures() []string {
	if c.Required == nil {
		return nil
	}
	return c.Required()
}

// Lacking returns the names of the members that keep a feature turned off. A member that has never
// registered does not count.
func Lacking(members []Member, feature string) (names []string) {
	for _, m := range members {
		if m.Name != "" && !slices.Contains(m.Features, feature) {
			names = append(names, m.Name)
		}
	}
	return names
}
