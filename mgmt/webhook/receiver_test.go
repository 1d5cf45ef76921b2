package webhook

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestReceiver_GetsJSON(t *testing.T) {
	got := make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, password, _ := r.BasicAuth()
		got <- password + " " + string(body)
	}))
	defer s.Close()
	m := &message{Cluster: "c", Node: "n"}
	m.add(event{Event: began, Finding: Finding{ID: "1", Subject: "queue", Severity: "warning", Vhost: "/", Name: "<!all>\nq", Summary: "Full"}})
	if err := newReceiver(strings.Replace(s.URL, "//", "//u:pw@", 1)).post(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	const want = `pw {"text":"amqpd cluster c\n[warning] ‹!all› q in /: Full","cluster":"c","node":"n","events":[{"event":"began","id":"1",`
	if body := <-got; !strings.HasPrefix(body, want) {
		t.Error(body)
	}
}

func TestReceiver_ErrorsHideTheURL(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		case "/hangs":
			<-r.Context().Done()
		case "/drops":
			panic(http.ErrAbortHandler)
		}
	})
	s, secure := httptest.NewServer(handler), httptest.NewUnstartedServer(handler)
	defer s.Close()
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	secure.StartTLS()
	defer secure.Close()
	for url, want := range map[string]string{
		s.URL + "/moved": "the receiver answered with status 307",
		s.URL + "/hangs": "the receiver did not answer in time",
		s.URL + "/drops": "the receiver gave no valid answer",
		s.URL + "/%zz":   "the URL is not valid",
		secure.URL:       "the receiver's certificate is not trusted",
	} {
		r := newReceiver(url)
		if strings.HasSuffix(url, "/hangs") {
			r.client.Timeout = 50 * time.Millisecond
		}
		if err := r.post(t.Context(), &message{}); err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", url, err, want)
		}
	}
}
