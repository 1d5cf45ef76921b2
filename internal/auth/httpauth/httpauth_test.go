package httpauth

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"amqpd/internal/auth"
)

// service answers every request alike, and keeps the last query.
type service struct {
	status      int
	body, query string
}

func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	s.query = r.URL.RawQuery
	w := httptest.NewRecorder()
	w.WriteHeader(s.status)
	fmt.Fprint(w, s.body)
	return w.Result(), nil
}

func backendOn(s *service) *Backend {
	at := &url.URL{Scheme: "http", Host: "service.invalid", RawQuery: "key=1"}
	return &Backend{User: at, Resource: at, Transport: s}
}

func TestLogin_Answers(t *testing.T) {
	const refused, failed = "refused", "failed"
	for s, want := range map[service]string{
		{status: 200, body: "allow"}: "[]", {status: 201, body: " ALLOW Management monitoring\n"}: "[management monitoring]",
		{status: 200, body: "deny"}: refused, {status: 200, body: "deny the password s3cret"}: refused,
		{status: 200}: failed, {status: 200, body: "allowed s3cret"}: failed, {status: 200, body: "allow " + strings.Repeat("x", maxAnswer)}: failed,
		{status: 202, body: "allow"}: failed, {status: 302, body: "allow"}: failed, {status: 500, body: "allow s3cret"}: failed,
	} {
		who, err := backendOn(&s).Login(t.Context(), auth.Claim{Credentials: auth.Credentials{User: "ann", Password: "s3cret"}})
		got := fmt.Sprint(who.Tags)
		if errors.Is(err, auth.ErrRefused) {
			got = refused
		} else if err != nil {
			got = failed
		}
		if got != want || strings.Contains(fmt.Sprint(err), "s3cret") {
			t.Errorf("%d %.40q: %s, %v", s.status, s.body, got, err)
		}
	}
}

func TestQuestions(t *testing.T) {
	s := &service{status: 200, body: "allow"}
	b := backendOn(s)
	who, err := b.Login(t.Context(), auth.Claim{Credentials: auth.Credentials{User: "a&b=c", Proven: true}})
	if err != nil || s.query != "key=1&username=a%26b%3Dc" {
		t.Errorf("a certificate asks %s: %v", s.query, err)
	}
	for kind, want := range map[auth.Kind]bool{auth.Queue: true, auth.Topic: false} { // the latter has no URL
		if yes, _ := b.Allows(t.Context(), &who, auth.Question{Kind: kind, Access: auth.Read}); yes != want {
			t.Errorf("%s: %v", kind, yes)
		}
	}
}
