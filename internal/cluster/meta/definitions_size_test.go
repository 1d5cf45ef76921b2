package meta

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// A value far beyond the limits is refused without being decoded, wherever in the file it is.
func TestImportRefusesHugeValuesCheaply(t *testing.T) {
	const count = maxObjectValues + 1
	var fields strings.Builder
	for i := range 10 * maxFields {
		fmt.Fprintf(&fields, `"%x":0,`, i)
	}
	huge := strings.NewReplacer("ARRAY", "["+strings.Repeat("0,", count)+"0]", "FIELDS", fields.String()+`"z":0`, "WORDS", strings.Repeat("a,", count))
	for file, want := range map[string]string{
		`{"queues":[{"name":"q","vhost":"/","arguments":{"a":ARRAY}}]}`:                         "larger than 122880 bytes",
		`{"exchanges":[{"name":"x","vhost":"/","arguments":{"a":ARRAY}}]}`:                      "larger than 122880 bytes",
		`{"bindings":[{"source":"x","destination":"q","vhost":"/","arguments":{"a":ARRAY}}]}`:   "larger than 122880 bytes",
		`{"policies":[{"name":"p","vhost":"/","pattern":"","definition":{"a":ARRAY}}]}`:         "larger than 1048576 bytes",
		`{"parameters":[{"name":"p","vhost":"/","component":"operator_policy","value":ARRAY}]}`: "larger than 1048576 bytes",
		`{"users":[{"name":"u","limits":{"max-channels":ARRAY}}]}`:                              "larger than 1048576 bytes",
		`{"users":[{"name":"u","tags":"WORDS"}]}`:                                               "larger than 1048576 bytes",
		`{"vhosts":[{"name":"v","metadata":{FIELDS}}]}`:                                         "more than 10000 fields",
		`{"queues":[{FIELDS}]}`: "more than 10000 fields",
		`{FIELDS}`:              "more than 10000 fields",
		`{"queues":ARRAY}`:      "expected an object",
	} {
		text := huge.Replace(file)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Import(strings.NewReader(text), New().View(), ImportOptions{})
		runtime.ReadMemStats(&after)
		factor := int(after.TotalAlloc-before.TotalAlloc) / len(text)
		if err == nil || !strings.Contains(err.Error(), want) || factor > 20 {
			t.Errorf("%s: %.200v, after allocating %d times its size; want %s", file, err, factor, want)
		}
	}
}

// White space and the commas in strings do not count towards a limit.
func TestImportAcceptsLongTextOfSmallArguments(t *testing.T) {
	arguments := `{"a":"\"` + strings.Repeat(",", 100_000) + `",` + strings.Repeat(" ", 1<<20) + `"b":1}`
	file := `{"vhosts":[{"name":"v"}],"queues":[{"name":"q","vhost":"v","arguments":` + arguments + `}]}`
	if _, err := Import(strings.NewReader(file), New().View(), ImportOptions{}); err != nil {
		t.Error(err)
	}
	if n := countValues([]byte(arguments), 1); n != 2 {
		t.Errorf("the arguments count as %d values", n)
	}
}
