package topology

// Call is one request to the HTTP API. The command has its body as a Table, and the node as text.
type Call[Body any] struct {
	Method string `json:"method"`
	Path   string `json:"path"` // with the query
	Body   Body   `json:"body,omitempty"`
}

// Batch is a list of requests to one route, which share a commit.
type Batch[Body any] struct {
	Requests []Call[Body] `json:"requests"`
}
