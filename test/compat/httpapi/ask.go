package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// api is a client of the node's management API.
type api struct {
	addr   string // host:port
	client http.Client
}

// answer is an HTTP response.
type answer struct {
	status string
	header http.Header
	value  any // the decoded JSON body; nil if empty
	err    error
}

// ask sends a request whose placeholders are already filled in. If user is "", it sends no
// credentials.
func (a *api) ask(method, path, body, user, password string, headers [][2]string) (answer, error) {
	r, err := http.NewRequest(method, "http://"+a.addr+path, strings.NewReader(body))
	if err != nil {
		return answer{}, err
	}
	r.Header.Set("accept", "*/*")
	if body != "" {
		r.Header.Set("content-type", "application/json")
	}
	for _, h := range headers {
		r.Header.Set(h[0], h[1])
	}
	if user != "" {
		r.SetBasicAuth(user, password)
	}
	got, err := a.client.Do(r)
	if err != nil {
		return answer{}, err
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil {
		return answer{}, err
	}
	found := answer{status: strconv.Itoa(got.StatusCode), header: got.Header}
	if len(text) > 0 {
		found.value, found.err = decode(text)
	}
	return found, nil
}

// decode parses JSON and preserves the spelling of numbers.
func decode(text []byte) (v any, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err = d.Decode(&v); err != nil {
		return nil, fmt.Errorf("the body is not JSON: %.80q", text)
	}
	return v, nil
}

// errUnnamed means that a request was not sent because a placeholder has no value.
var errUnnamed = errors.New("request not sent")

// errStatus means that the status was wrong, so retrying is pointless.
var errStatus = errors.New("unexpected status")

// try sends a request once and compares the response with the recording.
func (r *run) try(q *request) ([]fault, error) {
	path, err := r.names.fill(q.path, inPath)
	if err != nil {
		return nil, errors.Join(errUnnamed, err)
	}
	encode := inJSON
	if !strings.HasPrefix(q.body, "{") {
		encode = plain
	}
	body, err := r.names.fill(q.body, encode)
	if err != nil {
		return nil, errors.Join(errUnnamed, err)
	}
	user, password, err := r.credentials(q)
	if err != nil {
		return nil, err
	}
	got, err := r.api.ask(q.method, path, body, user, password, q.headers)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(q.statuses, got.status) {
		return []fault{{text: fmt.Sprintf("status %s, want %s: %s", got.status, strings.Join(q.statuses, " or "), text(got.value))}}, errStatus
	}
	if q.proves != "" {
		r.proven[q.proves] = true
	}
	return r.judge(q, got)
}

func (r *run) credentials(q *request) (user, pw string, err error) {
	switch {
	case q.as == "nobody":
		return "", "", nil
	case q.as == "":
		return r.names["me"], "guest", nil
	}
	user, err = r.names.fill(q.as, plain)
	return user, password + q.password, err
}

// judge checks the headers and body of a response that has the expected status.
func (r *run) judge(q *request, got answer) (faults []fault, err error) {
	wrong := func(format string, args ...any) { faults = append(faults, fault{text: fmt.Sprintf(format, args...)}) }
	for _, h := range q.gives {
		if is := got.header.Get(h[0]); !regexp.MustCompile(h[1]).MatchString(is) {
			wrong("header %s is %q, want %s", h[0], is, h[1])
		}
	}
	if got.err != nil && (q.like != nil || q.says != "") {
		wrong("%v", got.err)
		return faults, nil
	}
	if q.says != "" {
		want, err := r.names.fill(q.says, inJSON)
		if err != nil {
			return faults, err
		}
		if wanted, err := decode([]byte(want)); err != nil {
			return faults, err
		} else if !reflect.DeepEqual(got.value, wanted) {
			wrong("says %s, want %s", text(got.value), want)
		}
	}
	if q.like != nil {
		value, err := r.ownItems(q, got.value)
		if err != nil {
			wrong("%v", err)
		}
		faults = append(faults, r.record.compare(value, q.like)...)
	}
	return faults, nil
}

// ownItems filters a list down to the objects that this run created. It returns an error if a list
// that must have items is empty.
func (r *run) ownItems(q *request, value any) (any, error) {
	list, _ := value.([]any)
	page, _ := value.(map[string]any)
	if page != nil {
		list, _ = page["items"].([]any)
	}
	if q.only == "" {
		if q.some && value != nil && page == nil && len(list) == 0 {
			return value, errors.New("the list is empty")
		}
		return value, nil
	}
	var kept []any
	for _, item := range list {
		if r.names.ours(item, q.only) {
			kept = append(kept, item)
		}
	}
	if len(kept) == 0 && !q.maybeNone {
		return value, errors.New("the list has none of this run's objects")
	}
	if page == nil {
		return kept, nil
	}
	page["items"] = kept
	return page, nil
}

// settle retries a request while its status is right but the response differs from the recording,
// because statistics lag by a few seconds. It returns the unexpected differences.
func (r *run) settle(q *request) ([]string, error) {
	const timeout, pause = 20 * time.Second, time.Second
	for {
		faults, err := r.try(q)
		unexpected := r.differs.unexpected(faults)
		if err != nil || q.like == nil || len(unexpected) == 0 || time.Since(r.sectionStart) > timeout {
			if errors.Is(err, errStatus) {
				err = nil
			}
			return unexpected, err
		}
		time.Sleep(pause)
	}
}
