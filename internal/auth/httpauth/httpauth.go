// Package httpauth asks a web service who may log in and do what, with the requests of RabbitMQ's
// rabbitmq_auth_backend_http.
package httpauth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"amqpd/internal/auth"
)

// maxAnswer limits the body of an answer, in bytes.
const maxAnswer = 64 << 10

// Backend implements auth.Backend. A question whose URL is nil fails, so nothing is allowed by omission.
type Backend struct {
	User, Vhost, Resource, Topic *url.URL
	Post                         bool // send the fields in the body, and not in the URL
	Transport                    http.RoundTripper
}

// Login implements auth.Backend.
func (b *Backend) Login(ctx context.Context, claim auth.Claim) (auth.Identity, error) {
	fields := url.Values{"username": {claim.User}}
	if !claim.Proven || claim.Password != "" {
		fields.Set("password", claim.Password)
	}
	if claim.ClientID != "" {
		fields.Set("client_id", claim.ClientID)
	}
	if claim.Vhost != "" {
		fields.Set("vhost", claim.Vhost)
	}
	allowed, tags, err := b.ask(ctx, "user_path", b.User, fields)
	if err == nil && !allowed {
		err = auth.ErrRefused
	}
	if claim.SecondStep { // as in RabbitMQ
		tags = nil
	}
	return auth.Identity{Name: claim.User, Tags: tags}, err
}

// Allows implements auth.Backend.
func (b *Backend) Allows(ctx context.Context, who *auth.Identity, q auth.Question) (bool, error) {
	fields := url.Values{"username": {who.Name}, "vhost": {q.Vhost}, "tags": {strings.Join(who.Tags, " ")}}
	key, to, clientID := "resource_path", b.Resource, "client_id"
	switch q.Kind {
	case "":
		key, to = "vhost_path", b.Vhost
		fields.Set("ip", q.Address)
	case auth.Topic:
		key, to, clientID = "topic_path", b.Topic, "variable_map.client_id"
		fields.Set("routing_key", q.Key)
		fields.Set("variable_map.username", who.Name)
		fields.Set("variable_map.vhost", q.Vhost)
		fallthrough
	default:
		fields.Set("resource", string(q.Kind))
		fields.Set("name", q.Name)
		fields.Set("permission", q.Access.String())
	}
	if q.ClientID != "" {
		fields.Set(clientID, q.ClientID)
	}
	allowed, tags, err := b.ask(ctx, key, to, fields)
	return allowed && len(tags) == 0, err
}

// ask sends one question. Its errors name the setting and quote neither the URL nor the answer, because
// both may contain the password.
func (b *Backend) ask(ctx context.Context, key string, to *url.URL, fields url.Values) (allowed bool, tags []string, err error) {
	if to == nil {
		return false, nil, fmt.Errorf("%s is not set", key)
	}
	text, err := b.fetch(ctx, *to, fields.Encode())
	if err != nil {
		return false, nil, fmt.Errorf("%s: %w", key, err)
	}
	switch words := strings.Fields(strings.ToLower(text)); {
	case len(words) > 0 && words[0] == "allow":
		return true, words[1:], nil
	case len(words) > 0 && words[0] == "deny":
		return false, nil, nil
	}
	return false, nil, fmt.Errorf("%s: the answer is neither allow nor deny", key)
}

// fetch returns the body of a successful response. It follows no redirect, which would pass the password on.
func (b *Backend) fetch(ctx context.Context, to url.URL, form string) (string, error) {
	method, body := http.MethodPost, io.Reader(strings.NewReader(form))
	if !b.Post {
		method, body, to.RawQuery = http.MethodGet, nil, strings.TrimPrefix(to.RawQuery+"&"+form, "&")
	}
	r, err := http.NewRequestWithContext(ctx, method, to.String(), body)
	if err != nil {
		return "", errors.New("the URL is invalid")
	}
	if b.Post {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header["Idempotency-Key"] = nil // is not sent, but lets the transport repeat a request whose idle connection had closed
	}
	if password, _ := to.User.Password(); to.User != nil {
		r.SetBasicAuth(to.User.Username(), password)
	}
	response, err := b.Transport.RoundTrip(r)
	if err != nil {
		if strings.Contains(err.Error(), "malformed") { // quotes what the server sent, which may echo the request
			err = errors.New("the answer is not HTTP")
		}
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer+1))
	switch {
	case response.StatusCode != http.StatusOK && response.StatusCode != http.StatusCreated:
		return "", fmt.Errorf("the status is %d", response.StatusCode)
	case len(text) > maxAnswer:
		return "", errors.New("the answer is too long")
	}
	return string(text), err
}
