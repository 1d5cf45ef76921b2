package yamlfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestParse_ReturnsTheOnlyDocument(t *testing.T) {
	for _, text := range []string{"a: b", "# ours\n%YAML 1.2\n---\na: b\n...\n", "---\n---\na: !!str b\n---\n", "{a: &x b, c: *x}"} {
		root, err := Parse([]byte(text))
		if err != nil || root.Content[1].Value != "b" {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestParse_NamesTheLineOfARefusal(t *testing.T) {
	nested := "a0: &a0 []\n"
	for i := range 40 {
		nested += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	long := "a: &a " + strings.Repeat("x", 900_000) + "\nb:\n" + strings.Repeat("- *a\n", 5000)
	for text, want := range map[string]string{
		"a: b\nc: !env NAME":       "line 2: amqpd does not know the YAML tag !env",
		"a:\n- !vault |\n  cipher": "line 2: amqpd does not know the YAML tag !vault",
		"a: !reset {}":             "line 1: amqpd does not know the YAML tag !reset",
		"a: !!binary YQ==":         "line 1: amqpd does not know the YAML tag !!binary",
		"password: !s3cret":        "line 1: a value that begins with ! is a YAML tag; put it in quotes",
		"a: b\n---\nc: d":          "line 2: a second YAML document begins",
		"a: &a {b: *a}":            "line 1: the alias *a is a part of its own anchor",
		"```yaml\na: b\n```":       "line 1: this is the fence of a Markdown code block",
		"a:\n- b:\u00a0c\n  d: e":  "line 2: this line has a no-break space",
		nested:                     "line 21: the aliases up to here add more than 32 MiB",
		long:                       "line 40: the aliases up to here add more than 32 MiB",
	} {
		_, err := Parse([]byte(text))
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %s", text, err, want)
		}
	}
}
