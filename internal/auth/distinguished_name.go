package auth

import (
	"cmp"
	"encoding/asn1"
	"fmt"
	"strings"
	"unicode/utf16"

	"amqpd/amqp"
)

// attributeNames maps attribute OIDs to RabbitMQ's names for them. Other attributes are written as
// their OID, such as 2.5.4.9.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "SERIALNUMBER", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "TITLE", "2.5.4.42": "GIVENNAME", "2.5.4.43": "INITIALS",
	"2.5.4.44": "GENERATIONQUALIFIER", "2.5.4.65": "PSEUDONYM", "1.2.840.113549.1.9.1": "EMAILADDRESS",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// DistinguishedName formats a DER-encoded name exactly as RabbitMQ does, so that users imported from
// RabbitMQ can log in. An example is CN=client,OU=Billing,O=Example\, Inc.
func DistinguishedName(name []byte) string {
	sets := attributesOf(name)
	parts := make([]string, len(sets))
	for i, set := range sets {
		texts := make([]string, len(set))
		for j, a := range set {
			texts[j] = cmp.Or(attributeNames[a.Type.String()], a.Type.String()) + "=" + escapeName(a.text())
		}
		parts[len(sets)-1-i] = strings.Join(texts, "+")
	}
	return strings.Join(parts, ",")
}

// escapeName escapes the characters that are special in a distinguished name. Bytes outside printable
// ASCII, and ~, are written in hexadecimal.
func escapeName(text string) string {
	var b strings.Builder
	for i := range len(text) {
		c := text[i]
		switch {
		case i == 0 && (c == ' ' || c == '#'), i == len(text)-1 && c == ' ', strings.IndexByte(`"+,;<>\`, c) >= 0:
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < ' ' || c >= '~':
			fmt.Fprintf(&b, `\%02X`, c)
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// text returns the attribute's value in UTF-8. RabbitMQ decodes other string types, such as those of
// email addresses and domains, only in attributes that Erlang knows, which are all in attributeNames
// except UID.
func (a attribute) text() string {
	if text, ok := directoryText(a.Value); ok {
		return text
	}
	if name := attributeNames[a.Type.String()]; name != "" && name != "UID" {
		return string(a.Value.Bytes)
	}
	return amqp.PrintBinary(a.Value.FullBytes, 1)
}

// directoryText decodes the string types that a DirectoryString allows.
func directoryText(v asn1.RawValue) (text string, ok bool) {
	if v.Class != asn1.ClassUniversal {
		return "", false
	}
	switch v.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString:
		return string(v.Bytes), true
	case asn1.TagT61String: // treated as Latin-1, as is customary
		return text32(v.Bytes, 1), true
	case asn1.TagBMPString:
		return text16(v.Bytes), true
	case 28: // UniversalString
		return text32(v.Bytes, 4), true
	}
	return "", false
}

// text32 decodes big-endian characters of width bytes each.
func text32(b []byte, width int) string {
	var text strings.Builder
	for ; len(b) >= width; b = b[width:] {
		c := rune(0)
		for _, part := range b[:width] {
			c = c<<8 | rune(part)
		}
		text.WriteRune(c)
	}
	return text.String()
}

// text16 decodes big-endian UTF-16.
func text16(b []byte) string {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = uint16(b[2*i])<<8 | uint16(b[2*i+1])
	}
	return string(utf16.Decode(units))
}
