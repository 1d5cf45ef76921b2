package topology

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// Clusters store hashes of IDs, and a file's text must arrive unchanged, so the short ways must agree with encoding/json.
func TestShortWaysAgreeWithEncodingJSON(t *testing.T) {
	for _, name := range []string{"plain", `a"b`, `a\`, `\"`, "<&>", "a\tb\x7f", "é\u2028😀", "{[,:]}", "null"} {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(name); err != nil {
			t.Fatal(err)
		}
		quoted := strings.TrimSpace(text.String())
		file, err := Read([]byte("{\"queues\" :\r\n[\n\t{\"vhost\":\"/\",\"arguments\":{\"n\":-1.5E+3,\"l\":[true,null]},\"name\":"+quoted+"}]}"), nil)
		if err != nil {
			t.Fatal(err)
		}
		o := file.Objects[0]
		if o.Name() != name || o.Line != 3 || encode(o.Table("arguments")) != `{"l":[true,null],"n":-1500}` {
			t.Errorf("the queue %q is read as %+v", name, o)
		}
		if want := `queues["/",` + quoted + "]"; o.ID() != want {
			t.Errorf("the ID is %s, want %s", o.ID(), want)
		}
	}
}
