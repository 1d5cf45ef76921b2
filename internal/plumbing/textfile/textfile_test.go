package textfile

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf16"
)

func utf16Text(text string, big bool) string {
	units := utf16.Encode([]rune("\ufeff" + text))
	var out []byte
	for _, u := range units {
		if big {
			out = append(out, byte(u>>8), byte(u))
		} else {
			out = append(out, byte(u), byte(u>>8))
		}
	}
	return string(out)
}

func TestJSON(t *testing.T) {
	const want = `{"a":["é, // 𝄞",{"b":"\\\""}]}`
	for name, text := range map[string]string{
		"plain":             want,
		"byte-order mark":   "\xef\xbb\xbf" + want,
		"UTF-16 LE, marked": utf16Text(want, false),
		"UTF-16 BE, marked": utf16Text(want, true),
		"CRLF":              "{\r\n\"a\":[\"é, // 𝄞\",\r\n{\"b\":\"\\\\\\\"\"}]\r\n}\r\n",
		"last commas":       `{"a":["é, // 𝄞",{"b":"\\\"" , } , ],}`,
		"comments":          "// ours\n{/* a, */\"a\":[\"é, // 𝄞\",{\"b\":\"\\\\\\\"\",//}\r\n /*]*/}/**/]} // end",
		"single quotes":     `{'a':['é, // 𝄞',{'b':'\\"'},],}`,
	} {
		got, err := JSON([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var a, b any
		if json.Unmarshal(got, &a) != nil || json.Unmarshal([]byte(want), &b) != nil || string(mustJSON(a)) != string(mustJSON(b)) {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestJSON_Strings(t *testing.T) {
	for text, want := range map[string]string{
		"'it\\'s'":             `"it's"`,
		`"it's"`:               `"it's"`,
		`["it's", 'a "b"\n',]`: `["it's","a \"b\"\n"]`,
		"\"a\tb\\tc\nd\"":      `"a\tb\tc\nd"`,
	} {
		var v any
		if got, err := JSON([]byte(text)); err != nil || json.Unmarshal(got, &v) != nil || string(mustJSON(v)) != want {
			t.Errorf("%s became %s, %v; want %s", text, got, err, want)
		}
	}
}

func mustJSON(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return text
}

func TestJSON_SaysWhereItIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"{\n \"é\": x}":      "line 2, column 7: invalid character 'x' looking for beginning of value",
		"{\"a\": [1,,]}":     "line 1, column 11: invalid character ']' looking for beginning of value",
		"{\"a\": 1":          "line 1, column 7: unexpected end of JSON input",
		"{}\n{}":             "line 2, column 1: invalid character '{' after top-level value",
		"{ /* }":             "line 1, column 3: invalid character '/' looking for beginning of object key string",
		"{\n\"a\": \"\xe9\"": "line 2, column 7: the byte 0xe9 is not UTF-8; save the file as UTF-8",
		"[\"\xc3":            "line 1, column 3: the byte 0xc3 is not UTF-8; save the file as UTF-8",
		`["s3\cret"]`:        "line 1, column 6: invalid escape sequence `\\c` in string",
		"nonsense":           "invalid character 'o' in literal null (expecting 'u')",
		"{\x00}\x00":         "line 1, column 2: there is a zero byte, as in UTF-32 or in UTF-16 without a byte-order mark; save the file as UTF-8",
	} {
		if _, err := JSON([]byte(text)); err == nil || err.Error() != want {
			t.Errorf("%q:\n got %v\nwant %s", text, err, want)
		}
	}
}

func TestJSON_RefusesDeepNesting(t *testing.T) {
	if _, err := JSON(bytes.Repeat([]byte("["), 1<<20)); err == nil || !strings.Contains(err.Error(), "exceeded max depth") {
		t.Errorf("got %v", err)
	}
}

// Valid JSON keeps its meaning.
func FuzzJSON(f *testing.F) {
	for _, text := range []string{`{"a":[1,"//",{"b":"\""}],"c":"/*"}`, `[1,]`, `"\\"`, `{'a\'":1}`, "\"\t", "{}//", ``, "\xff\xfe{\x00}\x00"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := JSON(text)
		if err == nil && !json.Valid(got) {
			t.Fatalf("%q became %q", text, got)
		}
		if json.Valid(text) && string(got) != string(text) {
			t.Fatalf("%q became %q, %v", text, got, err)
		}
	})
}
