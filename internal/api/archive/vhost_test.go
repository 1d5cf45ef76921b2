package archive

import "testing"

// The export of one virtual host names that virtual host only in its policies and parameters.
func TestPartOfVhost_KnowsTheExportOfOneVhost(t *testing.T) {
	const settings = `"policies": [{"vhost": "a", "name": "p"}], "parameters": [{"vhost": "a", "name": "limits"}]`
	for queues, want := range map[string]int{
		`{"name": "q"}`: 0,
		`{"name": "q"}, {"vhost": "a", "name": "r"}`: 1,
		`{"vhost": "b", "name": "q"}`:                2,
	} {
		part, err := PartOfVhost([]byte(`{"queues": [`+queues+`], `+settings+`}`), "b")
		if err != nil {
			t.Fatal(err)
		}
		if part.LeftOut != want {
			t.Errorf("with the queues %s, %d items are left out, want %d", queues, part.LeftOut, want)
		}
	}
}
