package webhook

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"
)

const requestTimeout = 10 * time.Second

// receiver is the other end. Its URL is a secret, so no error has any part of it.
type receiver struct {
	url    string
	client *http.Client
}

func newReceiver(url string) *receiver {
	return &receiver{url, &http.Client{
		Timeout:       requestTimeout,
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10, TLSHandshakeTimeout: requestTimeout},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (r *receiver) post(ctx context.Context, m *message) error {
	m.Text = m.describe()
	body, _ := json.Marshal(m) // it has only strings and numbers
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is not valid")
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "amqpd")
	response, err := r.client.Do(request)
	if err != nil {
		return withoutAddress(err)
	}
	_ = response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the receiver answered with status %d", response.StatusCode)
	}
	return nil
}

// withoutAddress returns only the kind of an error, because those of package net name the host.
func withoutAddress(err error) error {
	var errno syscall.Errno
	var network net.Error
	switch {
	case errors.As(err, new(*net.DNSError)):
		return errors.New("the receiver's name cannot be resolved")
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return errors.New("the receiver's certificate is not trusted")
	case errors.As(err, &errno):
		return errno
	case errors.As(err, &network) && network.Timeout():
		return errors.New("the receiver did not answer in time")
	}
	return errors.New("the receiver gave no valid answer")
}
