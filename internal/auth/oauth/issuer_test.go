package oauth

import "testing"

func TestIssuer_OnlyTheTenantMustMatch(t *testing.T) {
	const entra, keycloak = "https://login.microsoftonline.com/", "https://login.example.com/realms/"
	for _, c := range []struct {
		configured, announced, iss string
		want                       bool
	}{
		{keycloak + "shop", "", keycloak + "shop", true},
		{keycloak + "shop", "", "http://keycloak:8080/auth/realms/shop/", true},
		{keycloak + "shop", "", keycloak + "workshop", false},
		{keycloak + "shop", "", keycloak + "Shop", false},
		{keycloak + "shop", "", "https://login.example.com/", false},
		{keycloak + "shop", "", "shop", false},
		{entra + "1111/v2.0", "", "https://sts.windows.net/1111/", true},
		{entra + "1111/v2.0", "", entra + "2222/v2.0", false},
		{entra + "example.com/v2.0", entra + "1111/v2.0", entra + "1111/v2.0", true},
		{entra + "example.com/v2.0", entra + "1111/v2.0", entra + "2222/v2.0", false},
		{entra + "common/v2.0", entra + "{tenantid}/v2.0", entra + "2222/v2.0", true},
		{"https://uaa.example.com", "", "https://uaa.example.com/oauth/token", true},
		{"https://accounts.google.com", "", "accounts.google.com", true},
		{"", "", keycloak + "other", true},
	} {
		p := &Provider{Issuer: c.configured}
		if c.announced != "" {
			p.announced.Store(&c.announced)
		}
		if got := p.issues(c.iss); got != c.want {
			t.Errorf("the issuer %q, announced as %q, takes %q: %t", c.configured, c.announced, c.iss, got)
		}
	}
}
