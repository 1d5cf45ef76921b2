package auth

import (
	"bytes"
	"errors"
	"fmt"

	"amqpd/amqp"
)

// ErrMalformed means that a SASL response is invalid for its mechanism. The connection is then dropped
// without a connection.close (amqp-behaviour §1.3).
var ErrMalformed = errors.New("malformed SASL response")

// ErrMechanism means that the client chose a mechanism that it was not offered. The connection is then
// dropped without a connection.close.
var ErrMechanism = errors.New("unknown SASL mechanism")

// Credentials is the content of a SASL response.
type Credentials struct {
	User     string
	Password string
	// Proven means that another layer has authenticated the user, as TLS does for EXTERNAL. Password
	// is then empty.
	Proven bool
}

// Mechanism is a SASL mechanism.
type Mechanism struct {
	Name string // case-sensitive
	Doc  string // one sentence of user documentation
	// NeedsCertificate restricts the mechanism to peers that presented a verified certificate.
	NeedsCertificate bool
	// Parse parses the response in start-ok. certificateName is the name in the peer's certificate, or
	// "". Errors wrap ErrMalformed.
	Parse func(response []byte, certificateName string) (Credentials, error)
}

// Mechanisms lists all mechanisms in the order in which they are offered. It must not be modified.
var Mechanisms = []Mechanism{
	{
		Name:  "PLAIN",
		Doc:   "User and password, separated by NUL bytes (RFC 4616).",
		Parse: parsePlain,
	},
	{
		Name:  "AMQPLAIN",
		Doc:   "User and password as a field table.",
		Parse: parseAMQPlain,
	},
	{
		Name:             "EXTERNAL",
		Doc:              "The name in the client's TLS certificate.",
		NeedsCertificate: true,
		Parse:            parseExternal,
	},
}

// Anonymous is the mechanism without credentials. Only AMQP 1.0 and the stream protocol have it.
const Anonymous = "ANONYMOUS"

// MechanismNames returns the mechanisms to offer in connection.start. certificate says whether the
// peer presented a verified certificate.
func MechanismNames(certificate bool) []string {
	var names []string
	for _, m := range Mechanisms {
		if certificate || !m.NeedsCertificate {
			names = append(names, m.Name)
		}
	}
	return names
}

// parseResponse parses the response with the chosen mechanism. The error wraps ErrMechanism or
// ErrMalformed.
func parseResponse(a Attempt) (Credentials, error) {
	for _, m := range Mechanisms {
		if m.Name == a.Mechanism && (a.Certified || a.External != "" || !m.NeedsCertificate) {
			return m.Parse(a.Response, a.External)
		}
	}
	return Credentials{}, fmt.Errorf("%w %q", ErrMechanism, a.Mechanism)
}

// parsePlain parses NUL user NUL password. It rejects an authorization identity before the first NUL,
// and a NUL in the user or password.
func parsePlain(response []byte, _ string) (Credentials, error) {
	parts := bytes.Split(response, []byte{0})
	if len(parts) != 3 || len(parts[0]) != 0 {
		return Credentials{}, fmt.Errorf("%w: PLAIN is not NUL user NUL password", ErrMalformed)
	}
	return Credentials{User: string(parts[1]), Password: string(parts[2])}, nil
}

// parseAMQPlain parses an encoded table without its length prefix.
func parseAMQPlain(response []byte, _ string) (Credentials, error) {
	table, err := amqp.ParseTable(response)
	if err != nil {
		return Credentials{}, fmt.Errorf("%w: AMQPLAIN: %w", ErrMalformed, err)
	}
	login, _ := table.Get("LOGIN")
	password, _ := table.Get("PASSWORD")
	c := Credentials{}
	var isText [2]bool
	c.User, isText[0] = login.Str()
	c.Password, isText[1] = password.Str()
	if !isText[0] || !isText[1] {
		return Credentials{}, fmt.Errorf("%w: AMQPLAIN without LOGIN and PASSWORD as long strings", ErrMalformed)
	}
	return c, nil
}

// parseExternal ignores the response and takes the user from the certificate.
func parseExternal(_ []byte, certificateName string) (Credentials, error) {
	return Credentials{User: certificateName, Proven: true}, nil
}
