package auth

import (
	"bufio"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"os"
	"strconv"
	"strings"
	"testing"
)

// answers calls f for each line of a file with RabbitMQ 3.10.8's results for certificate names. A line
// has the DER name in hexadecimal, followed by text fields, the last of which are quoted.
func answers(t *testing.T, file string, f func(der []byte, fields []string)) {
	t.Helper()
	in, err := os.Open("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	count := 0
	for lines := bufio.NewScanner(in); lines.Scan(); count++ {
		fields := strings.Split(lines.Text(), "\t")
		der, err := hex.DecodeString(fields[0])
		if err != nil {
			t.Fatal(err)
		}
		for i, text := range fields {
			if strings.HasPrefix(text, `"`) {
				if fields[i], err = strconv.Unquote(text); err != nil {
					t.Fatalf("%s: %v", text, err)
				}
			}
		}
		f(der, fields[1:])
	}
	if count < 40 {
		t.Errorf("%s has %d names", file, count)
	}
}

func TestCertificateName_SubjectsAsInRabbitMQ(t *testing.T) {
	answers(t, "subjects.txt", func(der []byte, want []string) {
		c := &x509.Certificate{RawSubject: der}
		if got := (CertificateName{From: "distinguished_name"}).Of(c); got != want[0] {
			t.Errorf("%x: the distinguished name is %q; want %q", der, got, want[0])
		}
		if got := (CertificateName{}).Of(c); got != want[1] {
			t.Errorf("%x: the common name is %q; want %q", der, got, want[1])
		}
	})
}

// amqpd uses the text form of an IP address as the user name. RabbitMQ uses its raw bytes, which match
// no user.
func TestCertificateName_AlternativesAsInRabbitMQ(t *testing.T) {
	answers(t, "alternative_names.txt", func(der []byte, want []string) {
		kind, index, _ := strings.Cut(want[0], " ")
		n := CertificateName{From: "subject_alternative_name", SANType: kind}
		if index == "1" {
			n.SANIndex = 1
		}
		name := want[1]
		switch {
		case kind == "ip" && len(name) == 4:
			name = strconv.Itoa(int(name[0])) + "." + strconv.Itoa(int(name[1])) + "." + strconv.Itoa(int(name[2])) + "." + strconv.Itoa(int(name[3]))
		case kind == "ip" && len(name) == 16:
			name = "::"
		}
		got := n.Of(&x509.Certificate{Extensions: []pkix.Extension{{Id: []int{2, 5, 29, 19}}, {Id: oidSAN, Value: der}}})
		if got != name {
			t.Errorf("%x: %s is %q; want %q", der, want[0], got, name)
		}
	})
}

// No certificate content may cause a panic.
func FuzzCertificateName(f *testing.F) {
	f.Add([]byte{48, 13, 49, 11, 48, 9, 6, 3, 85, 4, 3, 12, 2, 97, 98})
	f.Fuzz(func(_ *testing.T, der []byte) {
		c := &x509.Certificate{RawSubject: der, Extensions: []pkix.Extension{{Id: oidSAN, Value: der}}}
		for _, from := range CertificateNames {
			for _, kind := range SANTypes {
				CertificateName{From: from, SANType: kind}.Of(c)
			}
		}
	})
}
