package policy

// The policy keys that name the upstreams of a federated exchange or queue. They are not in the table,
// because they set nothing in the object itself: package federation reads them.
const (
	FederationUpstream        = "federation-upstream"
	FederationUpstreamSet     = "federation-upstream-set"
	FederationUpstreamPattern = "federation-upstream-pattern"
)

var federationKeys = []string{FederationUpstream, FederationUpstreamSet, FederationUpstreamPattern}

// federationFault returns the error in the federation keys of a definition, or "".
func federationFault(d Definition) (fault string) {
	given := 0
	for i, key := range federationKeys {
		v, present := d[key]
		if !present {
			continue
		}
		given++
		if text, is := v.(string); !is {
			fault = term(v) + " is not a valid federation upstream " + [...]string{"name", "set name", "pattern"}[i]
		} else if key == FederationUpstreamPattern {
			if err := CheckPattern(text); err != nil {
				fault = "could not compile pattern " + text + " to a regular expression. Error: " + err.Error()
			}
		}
	}
	if given > 1 {
		return "cannot specify federation-upstream, federation-upstream-set or federation-upstream-pattern together"
	}
	return fault
}
