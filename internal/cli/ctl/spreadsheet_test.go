package ctl

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestCSV_FormulasStayTextInAFile(t *testing.T) {
	write := func(f *os.File, err error) {
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		printCSV(&call{IO: IO{Out: f}}, rows{columns: []string{"c"}, list: [][]any{{"=1+1", "+a", "-1-1", "@a", "\ta", " =a", "a=", -5, -1.5}}})
	}
	name := filepath.Join(t.TempDir(), "queues.csv")
	write(os.Create(name))
	got, _ := os.ReadFile(name)
	if string(got) != "\"c\"\n"+`"'=1+1","'+a","'-1-1","'@a","'`+"\t"+`a","' =a","a=","-5","-1.5"`+"\n" {
		t.Errorf("a file has %q", got)
	}
	r, w, err := os.Pipe()
	write(w, err)
	defer r.Close()
	got, _ = io.ReadAll(r)
	if string(got) != "\"c\"\n"+`"=1+1","+a","-1-1","@a","`+"\t"+`a"," =a","a=","-5","-1.5"`+"\n" {
		t.Errorf("a pipe has %q", got)
	}
}
