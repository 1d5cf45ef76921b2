package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"amqpd/broker/auth"
)

// clockSkew is how far in the future a token's nbf may be.
const clockSkew = time.Minute

// Backend implements auth.Backend.
type Backend struct {
	Audience    string // the resource server's ID
	AnyAudience bool   // do not require Audience in the claim aud

	Keys       map[string]Key // by key ID
	DefaultKey string         // the ID for a token that names none
	Provider   *Provider      // has further keys; may be nil
	Algorithms []string       // nil allows all that fit the key

	ScopePrefix string              // scopes without it are ignored
	ScopeClaims []string            // claims with further scopes; a dot leads into an object
	Aliases     map[string][]string // scopes that stand for others
	NameClaims  []string            // claims that name the user, tried before sub and client_id
}

// Login implements auth.Backend. The password is the token, and the user name is ignored.
func (b *Backend) Login(ctx context.Context, claim auth.Claim) (who auth.Identity, err error) {
	claims, err := b.verify(ctx, claim.Password)
	if err != nil {
		return who, err
	}
	expires, badEnd := claims.GetExpirationTime()
	begins, badStart := claims.GetNotBefore()
	audience, _ := claims.GetAudience()
	for _, name := range slices.Concat(b.NameClaims, []string{"sub", "client_id"}) {
		text, _ := claims[name].(string)
		who.Name = cmp.Or(who.Name, text)
	}
	switch {
	case badEnd != nil || badStart != nil:
		return who, refusal("the token's exp or nbf is not a number")
	case expires == nil && claims["exp"] != nil, expires != nil && !time.Now().Before(expires.Time):
		return who, refusal("the token has expired")
	case begins != nil && time.Until(begins.Time) > clockSkew:
		return who, refusal("the token is not valid yet")
	case !b.AnyAudience && !slices.Contains(audience, b.Audience):
		return who, refusal("the token's aud lacks " + b.Audience)
	case who.Name == "":
		return who, refusal("the token names no user")
	case expires != nil:
		who.Expires = expires.Time
	}
	for _, scope := range b.scopes(claims) {
		if tag, is := strings.CutPrefix(scope, "tag:"); is {
			who.Tags = append(who.Tags, tag)
		} else {
			who.State = append(who.State, withClaims(scope, claims))
		}
	}
	return who, nil
}

// Allows implements auth.Backend.
func (*Backend) Allows(_ context.Context, who *auth.Identity, q auth.Question) (bool, error) {
	return slices.ContainsFunc(who.State, func(scope string) bool { return grants(scope, q) }), nil
}

func refusal(why string) error { return fmt.Errorf("%w: %s", auth.ErrRefused, why) }

// verify checks a token's signature and returns its claims.
func (b *Backend) verify(ctx context.Context, token string) (jwt.MapClaims, error) {
	claims := jwt.MapClaims{}
	var keyErr error
	_, err := jwt.NewParser(jwt.WithoutClaimsValidation()).ParseWithClaims(token, claims, func(t *jwt.Token) (any, error) {
		var key Key
		key, keyErr = b.keyOf(ctx, t)
		return key.key, keyErr // each algorithm rejects a key of another type
	})
	switch {
	case err == nil:
		return claims, nil
	case keyErr != nil:
		return nil, keyErr
	case errors.Is(err, jwt.ErrTokenMalformed):
		return nil, refusal("the password is not a token")
	}
	return nil, refusal("the token's signature is invalid")
}

// keyOf returns the key that must have signed a token.
func (b *Backend) keyOf(ctx context.Context, t *jwt.Token) (key Key, err error) {
	algorithm := t.Method.Alg()
	if t.Method == jwt.SigningMethodNone || b.Algorithms != nil && !slices.Contains(b.Algorithms, algorithm) {
		return key, refusal("the algorithm " + algorithm + " is not allowed")
	}
	id, _ := t.Header["kid"].(string)
	id = cmp.Or(id, b.DefaultKey)
	key, known := b.Keys[id]
	if !known && b.Provider != nil {
		key, known, err = b.Provider.key(ctx, id)
	}
	switch {
	case err != nil:
		return key, err
	case !known:
		return key, refusal(fmt.Sprintf("the signing key %.64q is unknown", id))
	case key.algorithm != "" && key.algorithm != algorithm:
		return key, refusal("the signing key is not for " + algorithm)
	}
	return key, nil
}
