package standby

import (
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
)

func TestPost_CompressesALargeRequest(t *testing.T) {
	const nginxLimit = 1 << 20
	request, run := &archive.Request{Held: map[string]archive.Held{}}, rand.Text()
	for i := range uint64(50_000) {
		request.Held[strconv.FormatUint(i, 10)] = archive.Held{Run: run, Entries: packed(i*7919%100_003, i*7919%100_003+1)}
	}
	for _, takesGzip := range []bool{true, false} { // a node of 0.9.0 does not
		var fits []bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			size, _ := io.Copy(io.Discard, r.Body)
			fits = append(fits, size < nginxLimit)
			if r.Header.Get("Content-Encoding") == "gzip" && !takesGzip {
				http.Error(w, `{"error":"bad_request","reason":"invalid character"}`, http.StatusBadRequest)
			}
		}))
		node, err := nodeclient.ForURL(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := post(t.Context(), node, request)
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Close()
		server.Close()
		want := []bool{true, false}
		if takesGzip {
			want = want[:1]
		}
		if !slices.Equal(fits, want) {
			t.Errorf("whether the requests pass nginx: got %v, want %v", fits, want)
		}
	}
}
