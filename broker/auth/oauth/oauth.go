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

// nameless is the name of a user whose token has none, as in RabbitMQ.
const nameless = "unknown"

// Backend implements auth.Backend. A token's audience selects one of the servers.
type Backend []*Server

// Server is a resource server: an audience, and how its tokens are read.
type Server struct {
	ID          string
	AnyAudience bool // also takes the tokens that name no server
	Signer      *Signer

	ScopePrefix string              // scopes without it are ignored
	ScopeClaims []string            // claims with further scopes; a dot leads into an object
	Aliases     map[string][]string // scopes that stand for others
	Type        string              // of the entries in authorization_details that count; "" for none
	NameClaims  []string            // claims that name the user, tried before sub and client_id
}

// Signer says which signatures are trusted.
type Signer struct {
	Keys       map[string]Key // by key ID
	DefaultKey string         // the ID for a token that names none
	Provider   *Provider      // has further keys; may be nil
	Algorithms []string       // nil allows all that fit the key
}

// Login implements auth.Backend. The password is the token, and the user name is ignored.
func (b Backend) Login(ctx context.Context, claim auth.Claim) (who auth.Identity, err error) {
	s, claims, err := b.verify(ctx, claim.Password)
	if err != nil {
		return who, err
	}
	expires, badEnd := claims.GetExpirationTime()
	begins, badStart := claims.GetNotBefore()
	switch {
	case badEnd != nil || badStart != nil:
		return who, refusal("the token's exp or nbf is not a number")
	case expires == nil && claims["exp"] != nil, expires != nil && !time.Now().Before(expires.Time):
		return who, refusal("the token has expired")
	case begins != nil && time.Until(begins.Time) > clockSkew:
		return who, refusal("the token is not valid yet")
	case expires != nil:
		who.Expires = expires.Time
	}
	for _, name := range slices.Concat(s.NameClaims, []string{"sub", "client_id"}) {
		text, _ := claims[name].(string)
		who.Name = cmp.Or(who.Name, text)
	}
	who.Name = cmp.Or(who.Name, nameless)
	for _, scope := range s.scopes(claims) {
		if tag, is := strings.CutPrefix(scope, "tag:"); is {
			who.Tags = append(who.Tags, tag)
		} else {
			who.State = append(who.State, withClaims(scope, claims))
		}
	}
	return who, nil
}

// Allows implements auth.Backend.
func (Backend) Allows(_ context.Context, who *auth.Identity, q auth.Question) (bool, error) {
	return slices.ContainsFunc(who.State, func(scope string) bool { return grants(scope, q) }), nil
}

func refusal(why string) error { return fmt.Errorf("%w: %s", auth.ErrRefused, why) }

// verify checks a token's audience and signature, and returns its server and its claims.
func (b Backend) verify(ctx context.Context, token string) (s *Server, claims jwt.MapClaims, why error) {
	claims = jwt.MapClaims{}
	_, err := jwt.NewParser(jwt.WithoutClaimsValidation()).ParseWithClaims(token, claims, func(t *jwt.Token) (any, error) {
		var key Key
		if s, why = b.serverOf(claims); why == nil {
			key, why = s.Signer.keyOf(ctx, t)
		}
		return key.key, why // each algorithm rejects a key of another type
	})
	switch {
	case err == nil, why != nil:
	case errors.Is(err, jwt.ErrTokenMalformed):
		why = refusal("the password is not a token")
	default:
		why = refusal("the token's signature is invalid")
	}
	return s, claims, why
}

// serverOf returns the one server that a token is for.
func (b Backend) serverOf(claims jwt.MapClaims) (*Server, error) {
	audience, _ := claims.GetAudience()
	if text, is := claims["aud"].(string); is {
		audience = strings.Fields(text)
	}
	found := slices.DeleteFunc(slices.Clone(b), func(s *Server) bool { return !slices.Contains(audience, s.ID) })
	if len(found) == 0 {
		found = slices.DeleteFunc(slices.Clone(b), func(s *Server) bool { return !s.AnyAudience })
	}
	switch len(found) {
	case 0:
		return nil, refusal("the token's aud lacks the ID of the resource server")
	case 1:
		return found[0], nil
	}
	return nil, refusal("the token's aud fits several resource servers")
}

// keyOf returns the key that must have signed a token.
func (s *Signer) keyOf(ctx context.Context, t *jwt.Token) (key Key, err error) {
	algorithm := t.Method.Alg()
	if t.Method == jwt.SigningMethodNone || s.Algorithms != nil && !slices.Contains(s.Algorithms, algorithm) {
		return key, refusal("the algorithm " + algorithm + " is not allowed")
	}
	id, _ := t.Header["kid"].(string)
	id = cmp.Or(id, s.DefaultKey)
	key, known := s.Keys[id]
	if !known && s.Provider != nil {
		key, known, err = s.Provider.key(ctx, id)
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
