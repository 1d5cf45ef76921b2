package auth

import "net"

// This file has the shorthands that only tests use.

// LoginPassword checks a user name and password, for HTTP logins. The error is a *LoginError.
func (a *Authenticator) LoginPassword(name, password string, peer net.IP) (User, error) {
	return a.decide(Request{Claim: Claim{Credentials: Credentials{User: name, Password: password}}, Peer: peer})
}
