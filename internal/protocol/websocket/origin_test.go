package websocket

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestOrigins(t *testing.T) {
	o := Options{Origins: []string{"https://a.example"}, HSTS: "max-age=5"}
	for origins, allowed := range map[string]bool{
		"": true, "https://A.example": true, "http://a.example": false, "https://a.example.org": false, "null": false, "https://a.example b": false,
	} {
		response, refused := o.accept(&http.Request{URL: new(url.URL), Header: http.Header{
			"Upgrade": {"websocket"}, "Connection": {"upgrade"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"k"}, "Origin": strings.Fields(origins),
		}})
		if strings.Contains(response, "Strict-Transport-Security: max-age=5\r\n") != allowed || !allowed && refused.status != http.StatusForbidden {
			t.Errorf("%q: %q, %+v", origins, response, refused)
		}
	}
}
