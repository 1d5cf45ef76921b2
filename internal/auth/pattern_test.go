package auth

import (
	"fmt"
	"strings"
	"testing"

	"amqpd/internal/plumbing/testseed"
	"amqpd/internal/policy"
)

func TestCheckPatterns(t *testing.T) {
	for range 2 { // the second pass uses the remembered verdicts
		if err := CheckPatterns("", ".*", "^(?!a)"); err != nil {
			t.Error(err)
		}
		if CheckPatterns(".*", "(") == nil {
			t.Error("an unclosed parenthesis is accepted")
		}
	}
}

func TestCheckPatterns_ParsesEachTextOnce(t *testing.T) {
	var patterns []string
	for i := range 1000 {
		patterns = append(patterns, fmt.Sprintf(`^(amq\.gen.*|app%d\..*)$`, i))
	}
	if n := testing.AllocsPerRun(1, func() { _ = CheckPatterns(patterns...) }); n > 0 {
		t.Errorf("checking known patterns allocates %v times", n)
	}
}

func TestMemo_IsBoundedAndKeepsMostEntriesWhenFull(t *testing.T) {
	const fitting = 1000
	var m memo[string]
	computed := 0
	compute := func(text string) (string, int) {
		computed++
		return text, memoBytes/fitting - entryBytes - len(text)
	}
	for range 2 {
		computed = 0
		for i := range fitting + 10 {
			if text := fmt.Sprint(i); m.get(text, compute) != text {
				t.Fatalf("wrong result for %s", text)
			}
		}
	}
	if len(m.entries) != fitting || m.bytes > memoBytes || computed > fitting/2 {
		t.Errorf("%d entries with %d bytes; the second pass computed %d", len(m.entries), m.bytes, computed)
	}
}

func TestMatchTopic_DevicesShareOneTemplate(t *testing.T) {
	for _, pattern := range []string{
		`^devices\.{client_id}\..*`,
		`(?i)^(devices|sensors)\.({username}|{client_id})\.[a-z]{1,20}$`,
		`^(?!admin\.)devices\.{client_id}\.({vhost}\.)?`,
	} {
		var c patternCache
		for i := range 100 {
			id := fmt.Sprint("d.", i)
			if !c.matchTopic(pattern, "u", "/", id, "devices."+id+".state") || c.matchTopic(pattern, "u", "/", id, "devices."+id+"0.state") {
				t.Fatalf("%s decides wrongly for %s", pattern, id)
			}
		}
		if len(c.templates.entries) != 1 || len(c.patterns.entries) != 0 {
			t.Errorf("%s needs %d templates and %d patterns", pattern, len(c.templates.entries), len(c.patterns.entries))
		}
	}
}

// checkAsExpanded compares matchTopic with its definition, and returns the decision.
func checkAsExpanded(t *testing.T, c *patternCache, pattern, user, clientID, key string) bool {
	t.Helper()
	want := c.match(expand(pattern, user, "/", clientID), key)
	if got := c.matchTopic(pattern, user, "/", clientID, key); got != want {
		t.Fatalf("%q for user %q and client %q: key %q gives %t", pattern, user, clientID, key, got)
	}
	return want
}

// In these places a value is more than a literal, or makes the pattern invalid.
func TestMatchTopic_OddPlacesAndValues(t *testing.T) {
	long := strings.Repeat("a", policy.MaxPattern)
	for _, test := range []struct {
		pattern, clientID, key string
		want                   bool
	}{
		{`^{client_id}+$`, "ab", "abb", true},
		{`^{client_id}+$`, "ab", "abab", false},
		{`^({client_id})+$`, "ab", "abab", true},
		{`^[{client_id}x]$`, "ab", "b", true},
		{`^a{{client_id}}$`, "2", "aa", true},
		{`^a{1,{client_id}}$`, "2", "aa", true},
		{`^\0{client_id}$`, "12", "\n", true},
		{`^\x4{client_id}$`, "1", "A", true},
		{`^\Q{client_id}\E$`, "a.b", `a\.b`, true},
		{`^\{client_id}$`, "d", "7", true},
		{`^[[:a]{client_id}]`, "b:", "ab:]", false},
		{`^(?P<amqpdSlot2>)[{client_id}x]`, "a", "a", true},
		{`^{client_id}$`, "", "{client_id}", true},
		{`^{client_id}$`, "", "", false},
		{`a|{client_id}`, "\xff", "a", false},
		{`a|{client_id}`, long, "a", false},
		{`a|({client_id}){1000}`, "0123456789", "a", false},
	} {
		if got := checkAsExpanded(t, new(patternCache), test.pattern, "u", test.clientID, test.key); got != test.want {
			t.Errorf("%.80v: got %t", test, got)
		}
	}
}

func TestMatchTopic_AgreesWithTheExpandedPattern(t *testing.T) {
	syntax := strings.Fields(`{client_id} {client_id} {client_id} {username} {vhost} ({client_id}) ({username}|a) (?!{client_id}) (?<={username})
		a b 1 . .* ^ $ | * + ? {2} { } , ( ) (?: (?i) (?= (?#) [ ] [^ [[:a] \ \. \b \0 \x \Q \E`)
	letters := []string{"a", "a", "b", "A", "1", ".", ":", "/", "é", "\xff"}
	random := testseed.New()
	text := func(parts []string, most int) (s string) {
		for range random.IntN(most + 1) {
			s += parts[random.IntN(len(parts))]
		}
		return s
	}
	var c patternCache
	allowed := 0
	for range 3000 {
		pattern, user, clientID := text(syntax, 5), "a"+text(letters, 1), text(letters, 2)
		for range 10 {
			key := text(append([]string{user, clientID, clientID, strings.ToUpper(clientID)}, letters...), 4)
			if checkAsExpanded(t, &c, pattern, user, clientID, key) {
				allowed++
			}
		}
	}
	if allowed == 0 {
		t.Error("no key was allowed")
	}
}

func BenchmarkMatchTopic(b *testing.B) {
	var c patternCache
	b.ReportAllocs()
	for b.Loop() {
		if !c.matchTopic(`^devices\.{client_id}\..*`, "u", "/", "sensor-4711", "devices.sensor-4711.state") {
			b.Fatal("refused")
		}
	}
}
