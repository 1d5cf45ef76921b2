package ctl

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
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

// A node before 0.8.0 would promote any replica, and so delete the messages of a better one.
func TestForceLead_RefusesANodeThatDoesNotCompare(t *testing.T) {
	for version, refused := range map[string]bool{"0.7.0": true, "0.7.1-rc1": true, "0.8.0": false, "0.10.0": false, "1.0.0": false} {
		var promoted atomic.Bool
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				promoted.Store(true)
			}
			_, _ = io.WriteString(w, `{"node":"a@h","state":"down","amqpd_version":"`+version+`"}`)
		}))
		var out strings.Builder
		code := Run("rabbitmqctl", []string{"--url", api.URL, "force_lead", "q", "b@h"}, IO{Out: &out, Err: &out})
		api.Close()
		if promoted.Load() == refused || (code != 0) != refused || strings.Contains(out.String(), "an upgraded node") != refused {
			t.Errorf("%s: promoted %t, exit code %d:\n%s", version, promoted.Load(), code, &out)
		}
	}
}
