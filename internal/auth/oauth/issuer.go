package oauth

import (
	"net/url"
	"path"
	"regexp"
	"strings"
)

// Some providers, such as Entra ID, sign the tokens of all their tenants with the same keys, so a valid signature does not say
// whose token it is. The claim iss does. Its host cannot be compared, though: Keycloak is often reached under two names, and
// Entra's older tokens name another host than its newer ones. So only the realm or tenant in the path must match.

// pathSuffix matches what may follow the tenant in an issuer's path: Entra's version, or UAA's token endpoint.
var pathSuffix = regexp.MustCompile(`(/v\d+(\.\d+)?|/oauth/token)?/*$`)

// anyTenant is the tenant that Entra announces for its issuers "common" and "organizations", which stand for all tenants.
const anyTenant = "{tenantid}"

// tenantOf returns the last name in an issuer's path, such as "shop" for https://login.example.com/realms/shop.
func tenantOf(issuer string) string {
	u, err := url.Parse(issuer)
	if err != nil || u.Host == "" {
		return ""
	}
	return strings.Trim(path.Base("/"+pathSuffix.ReplaceAllString(u.Path, "")), "/")
}

// issues reports whether the claim iss names the provider's tenant, as it is configured or as the provider's discovery
// document spells it. Without a configured issuer there is nothing to compare with.
func (p *Provider) issues(iss string) bool {
	if p == nil || p.Issuer == "" || iss == "" {
		return true
	}
	tenant := tenantOf(iss)
	if announced := p.announced.Load(); announced != nil && (tenantOf(*announced) == tenant || tenantOf(*announced) == anyTenant) {
		return true
	}
	return tenant == tenantOf(p.Issuer)
}
