package message

import (
	"strings"
	"testing"
)

func TestParseExpiration(t *testing.T) {
	for _, row := range []struct {
		in  string
		ms  int64
		why string
	}{
		{"", 0, "no_integer"},
		{"abc", 0, "no_integer"},
		{" 10", 0, "no_integer"},
		{"+", 0, "no_integer"},
		{"-", 0, "no_integer"},
		{"+-5", 0, "no_integer"},
		{"--5", 0, "no_integer"},
		{"10.5", 0, `{leftover_string,".5"}`},
		{"10abc", 0, `{leftover_string,"abc"}`},
		{"1e3", 0, `{leftover_string,"e3"}`},
		{"-1", 0, "{value_negative,-1}"},
		{"-0010", 0, "{value_negative,-10}"},
		{"-0", 0, ""},
		{"+5", 5, ""},
		{"00010", 10, ""},
		{"0", 0, ""},
		{"315360000000", 315360000000, ""},
		{"315360000001", 0, "{value_too_large,315360000001}"},
		{strings.Repeat("9", 100), 0, "{value_too_large," + strings.Repeat("9", 100) + "}"},
	} {
		ms, why := ParseExpiration(row.in)
		if ms != row.ms || why != row.why {
			t.Errorf("%q: %d, %q; want %d, %q", row.in, ms, why, row.ms, row.why)
		}
	}
}

func FuzzParseExpiration(f *testing.F) {
	for _, s := range []string{"", "10", "-1", "+007", "1e3", "99999999999999999999"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		ms, why := ParseExpiration(s)
		if ms < 0 || ms > maxTTL || why != "" && ms != 0 {
			t.Fatalf("%q: %d, %q", s, ms, why)
		}
	})
}
