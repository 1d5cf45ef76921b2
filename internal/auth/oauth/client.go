package oauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"
)

// Client gets a token for the user of a browser, by authorization code with PKCE (RFC 7636).
type Client struct {
	Provider   *Provider
	ID, Secret string // a public client has no secret
	Scopes     string // separated by spaces

	AuthorizationParams, TokenParams url.Values // further parameters of the two requests
}

// LoginURL returns the provider's login page, which sends the browser on to callback with state and a code.
func (c *Client) LoginURL(ctx context.Context, callback, state, verifier string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	endpoint, err := c.Provider.endpoint(ctx, func(e *Endpoints) string { return e.Authorization })
	if err != nil {
		return "", err
	}
	page, err := url.Parse(endpoint)
	if err != nil {
		return "", err
	}
	challenge := sha256.Sum256([]byte(verifier))
	query := page.Query()
	maps.Copy(query, c.AuthorizationParams)
	maps.Copy(query, url.Values{
		"response_type": {"code"}, "client_id": {c.ID}, "redirect_uri": {callback}, "scope": {c.Scopes}, "state": {state},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	})
	page.RawQuery = query.Encode()
	return page.String(), nil
}

// Redeem exchanges a code for an access token.
func (c *Client) Redeem(ctx context.Context, callback, code, verifier string) (string, error) {
	token, _, err := c.RedeemRenewable(ctx, callback, code, verifier)
	return token, err
}

// RedeemRenewable is like Redeem, and also returns the refresh token, or "" if the provider gives none.
func (c *Client) RedeemRenewable(ctx context.Context, callback, code, verifier string) (token, refresh string, err error) {
	return c.request(ctx, callback, url.Values{"grant_type": {"authorization_code"}, "redirect_uri": {callback}, "code": {code}, "code_verifier": {verifier}})
}

// Renew exchanges a refresh token for an access token and the refresh token to use next.
func (c *Client) Renew(ctx context.Context, callback, refresh string) (token, next string, err error) {
	token, next, err = c.request(ctx, callback, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {refresh}})
	return token, cmp.Or(next, refresh), err
}

// request presents a grant at the token endpoint.
func (c *Client) request(ctx context.Context, callback string, grant url.Values) (token, refresh string, err error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	endpoint, err := c.Provider.endpoint(ctx, func(e *Endpoints) string { return e.Token })
	if err != nil {
		return "", "", err
	}
	form := url.Values{}
	maps.Copy(form, c.TokenParams)
	maps.Copy(form, grant)
	form.Set("client_id", c.ID)
	if c.Secret != "" {
		form.Set("client_secret", c.Secret)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return "", "", err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if console, err := url.Parse(callback); err == nil && c.Secret == "" { // a client that is registered as a web page must name its origin
		r.Header.Set("Origin", console.Scheme+"://"+console.Host)
	}
	var answer struct {
		Token   string `json:"access_token"`
		Refresh string `json:"refresh_token"`
	}
	if err = c.Provider.do(r, &answer); err == nil && answer.Token == "" {
		err = errors.New("the provider's answer has no access token")
	}
	return answer.Token, answer.Refresh, err
}
