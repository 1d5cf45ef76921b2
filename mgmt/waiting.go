package mgmt

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"html"
	"net/http"
	"strings"
)

// waitingAdvice names no node, because a node without its cluster knows no users, and so cannot ask who is reading.
const waitingAdvice = "Start the other nodes, or repair the network. “amqpd ctl health” on this node’s machine names the missing nodes, " +
	"and says where to run force_boot if they are lost for good."

// waitingScript reloads the page when the console is there. A refresh header would not, if the address has a fragment.
const waitingScript = `setInterval(() => fetch(location.pathname).then((r) => r.ok && location.reload(), () => {}), 2000);`

const waitingPage = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Waiting for the cluster · amqpd</title>
<style>body { font: 1rem/1.5 system-ui, sans-serif; max-width: 38rem; margin: 15vh auto; padding: 0 1rem; }</style>
</head>
<body>
<main>
<h1>This node waits for its cluster</h1>
<p>%s. The node serves no clients until that ends.</p>
<p>%s</p>
<p>The console opens here by itself once the node is ready.</p>
</main>
<script>` + waitingScript + `</script>
</body>
</html>
`

// WaitingHandler stands in for the console and the API while a node waits for its cluster. It answers every request with 503
// and the result of summary, a sentence without a full stop that anybody may read.
func WaitingHandler(summary func() string) http.Handler {
	hash := sha256.Sum256([]byte(waitingScript))
	contentPolicy := "default-src 'none'; style-src 'unsafe-inline'; connect-src 'self'; frame-ancestors 'none'; " +
		"script-src 'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'"
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, h := range headers {
			w.Header().Set(h[0], h[1])
		}
		w.Header().Set("Retry-After", "5")
		if strings.Contains(r.URL.Path, "/api/") { // the path may have the prefix of a reverse proxy
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = w.Write(errorBody("service_unavailable", "This node waits for its cluster. "+summary()+". "+waitingAdvice))
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Content-Security-Policy", contentPolicy)
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, waitingPage, html.EscapeString(summary()), waitingAdvice)
	})
}
