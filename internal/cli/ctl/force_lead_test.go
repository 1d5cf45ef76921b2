package ctl

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func TestForceLead_ShowsTheAnswersOfTheBroker(t *testing.T) {
	answers := map[string]string{
		"/api/overview": `{"node":"a@h"}`,
		"/api/queues///q": `{"state":"down","copies":[{"node":"a@h","lost":true,"in_sync":true},
			{"node":"a@h","running":true,"messages":0,"candidate":"behind"},{"node":"b@h","running":true,"messages":100,"candidate":"best"},
			{"node":"c@h","running":true,"messages":7,"candidate":"differs"}]}`,
	}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			http.Error(w, `{"reason":"promote 'b@h' instead"}`, http.StatusBadRequest)
			return
		}
		_, _ = io.WriteString(w, answers[r.URL.Path])
	}))
	defer api.Close()
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"q", 0, `(?s)a@h\W+lost.*a@h\W+not in sync\W+0\W+behind.*b@h\W+not in sync\W+100\W+best.*The best replica is on b@h.*on c@h may hold messages that the best one lacks`},
		{"q a@h", exitUnavailable, `promote 'b@h' instead`},
	} {
		var out strings.Builder
		code := Run("rabbitmqctl", append([]string{"--url", api.URL, "force_lead"}, strings.Fields(c.args)...), IO{Out: &out, Err: &out})
		if text := out.String(); code != c.code || !regexp.MustCompile(c.want).MatchString(text) {
			t.Errorf("%s: exit code %d:\n%s", c.args, code, text)
		}
	}
}
