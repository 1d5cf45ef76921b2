package nodeclient

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
)

// Error is an error response from the node.
type Error struct {
	Status int
	Reason string
	Queues []string // the queues that a health check names, in RabbitMQ's wording
	Body   []byte   // the whole response, for its further fields
}

// Error returns the node's reason.
func (r *Error) Error() string { return r.Reason }

// HasStatus reports whether err is an error response from the node with the given status.
func HasStatus(err error, status int) bool {
	r := (*Error)(nil)
	return errors.As(err, &r) && r.Status == status
}

// readError reads an error response.
func readError(got *http.Response) *Error {
	text, _ := io.ReadAll(io.LimitReader(got.Body, 64<<20))
	told := struct {
		Reason any
		Queues []struct {
			Name string `json:"readable_name"`
		}
	}{}
	reason := strings.TrimSpace(string(text))
	if json.Unmarshal(text, &told) == nil && told.Reason != nil {
		reason = inspect(told.Reason)
	}
	if reason == "" || strings.HasPrefix(reason, "<") { // a proxy can replace the node's text with a page of HTML
		reason = got.Status
	}
	r := &Error{Status: got.StatusCode, Reason: reason, Body: text}
	for _, q := range told.Queues {
		r.Queues = append(r.Queues, q.Name)
	}
	return r
}

// inspect formats an error reason like RabbitMQ's tools, which are written in Elixir: the JSON
// ["not_boolean",[121,101,115]] becomes {:not_boolean, 'yes'}. A plain string is unchanged.
func inspect(reason any) string {
	list, isList := reason.([]any)
	if !isList {
		return fmt.Sprint(reason)
	}
	letters := make([]rune, 0, len(list))
	parts := make([]string, len(list))
	for i, item := range list {
		if n, isNumber := item.(float64); isNumber && n >= ' ' {
			letters = append(letters, rune(n))
		}
		if name, isText := item.(string); isText {
			item = ":" + name
		}
		parts[i] = inspect(item)
	}
	if len(letters) == len(list) {
		return "'" + string(letters) + "'"
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// WithoutURL strips the placeholder URL from a net/http error.
func WithoutURL(err error) error {
	if request := (*url.Error)(nil); errors.As(err, &request) {
		return request.Err
	}
	return err
}

// cause strips from an error what the surrounding message already says.
func cause(err error) error {
	var op *net.OpError
	var sys *os.SyscallError
	switch {
	case errors.As(err, &sys):
		return sys.Err
	case errors.As(err, &op):
		return op.Err
	}
	return err
}

// passwordInURL matches a URL up to the end of its password. The match runs to the last @ of the word, because people
// type passwords without escaping them.
var passwordInURL = regexp.MustCompile(`([a-zA-Z][a-zA-Z0-9+.-]*://[^\s:/@]*:)[^\s]*@`)

// HidePasswords replaces the passwords of the URLs in a text. An error that repeats a command line ends up in the logs of jobs.
func HidePasswords(text string) string {
	return passwordInURL.ReplaceAllStringFunc(text, func(start string) string {
		if strings.HasSuffix(start, "://user:password@") { // our own errors explain the form of a URL with these words
			return start
		}
		return passwordInURL.ReplaceAllString(start, "${1}xxxxx@")
	})
}
