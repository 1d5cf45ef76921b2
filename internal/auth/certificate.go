package auth

import (
	"cmp"
	"crypto/x509"
	"encoding/asn1"
	"net/netip"
	"slices"
	"strings"
)

// CertificateName selects the part of a client certificate that is the user name for EXTERNAL. Its
// fields correspond to RabbitMQ's ssl_cert_login_from, ssl_cert_login_san_type and
// ssl_cert_login_san_index.
type CertificateName struct {
	From     string // one of CertificateNames; "" means common_name
	SANType  string // for subject_alternative_name: one of SANTypes; "" means dns
	SANIndex uint16 // index among the names of that type, from 0
}

// CertificateNames lists the valid values of CertificateName.From. subject_alt_name is an alias for
// subject_alternative_name.
var CertificateNames = []string{"common_name", "distinguished_name", "subject_alternative_name", "subject_alt_name"}

// SANTypes lists the types of subject alternative names. sanTags has their GeneralName tags in the
// same order.
var SANTypes = []string{"other_name", "email", "dns", "ip", "uri"}

var sanTags = []int{0, 1, 2, 7, 6}

var (
	oidCommonName = asn1.ObjectIdentifier{2, 5, 4, 3}
	oidSAN        = asn1.ObjectIdentifier{2, 5, 29, 17}
)

// Of returns the selected name from c, or "" if c has no such name.
func (n CertificateName) Of(c *x509.Certificate) string {
	switch n.From {
	case "", "common_name":
		return commonNames(c.RawSubject)
	case "distinguished_name":
		return DistinguishedName(c.RawSubject)
	}
	return n.alternative(c)
}

// alternative returns the selected subject alternative name.
func (n CertificateName) alternative(c *x509.Certificate) string {
	tag := sanTags[max(0, slices.Index(SANTypes, cmp.Or(n.SANType, "dns")))]
	left := n.SANIndex
	for _, extension := range c.Extensions {
		if !extension.Id.Equal(oidSAN) {
			continue
		}
		for _, name := range elements(extension.Value) {
			if name.Class != asn1.ClassContextSpecific || name.Tag != tag {
				continue
			}
			if left == 0 {
				return alternativeText(name)
			}
			left--
		}
	}
	return ""
}

// alternativeText converts a GeneralName to a user name.
func alternativeText(name asn1.RawValue) string {
	switch name.Tag {
	case 0: // AnotherName: a type, then an explicitly tagged value
		parts := parseValues(name.Bytes)
		if len(parts) != 2 {
			return ""
		}
		var value asn1.RawValue
		if _, err := asn1.Unmarshal(parts[1].Bytes, &value); err != nil {
			return ""
		}
		text, _ := directoryText(value)
		return text
	case 7:
		address, _ := netip.AddrFromSlice(name.Bytes)
		if !address.IsValid() {
			return ""
		}
		return address.String()
	}
	return string(name.Bytes)
}

// attribute is one component of a distinguished name.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// elements returns the members of a DER SEQUENCE or SET, or nil if der is malformed.
func elements(der []byte) []asn1.RawValue {
	var outer asn1.RawValue
	if _, err := asn1.Unmarshal(der, &outer); err != nil {
		return nil
	}
	return parseValues(outer.Bytes)
}

// parseValues parses consecutive DER values. It returns nil if one is malformed.
func parseValues(der []byte) (values []asn1.RawValue) {
	for len(der) > 0 {
		var value asn1.RawValue
		rest, err := asn1.Unmarshal(der, &value)
		if err != nil {
			return nil
		}
		values, der = append(values, value), rest
	}
	return values
}

// attributesOf parses a distinguished name into its list of attribute sets.
func attributesOf(name []byte) (sets [][]attribute) {
	for _, set := range elements(name) {
		var list []attribute
		for _, one := range elements(set.FullBytes) {
			var a attribute
			if _, err := asn1.Unmarshal(one.FullBytes, &a); err == nil {
				list = append(list, a)
			}
		}
		sets = append(sets, list)
	}
	return sets
}

// commonNames returns the common names in a distinguished name, joined with commas.
func commonNames(name []byte) string {
	var names []string
	for _, set := range attributesOf(name) {
		for _, a := range set {
			if a.Type.Equal(oidCommonName) {
				names = append(names, a.text())
			}
		}
	}
	return strings.Join(names, ",")
}
