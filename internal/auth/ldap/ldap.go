package ldap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"amqpd/internal/auth"
)

// Account is a name and a password to bind with. The zero value is anonymous.
type Account struct{ DN, Password string }

// Backend implements auth.Backend.
type Backend struct {
	Directory Directory

	DNPattern   string // makes a DN of ${username}; with LookupAttribute, the value to look for
	BindPattern string // makes the name to bind with; "" means DNPattern

	LookupAttribute, LookupBase string   // if set, the user's DN is searched for
	LookupAs                    *Account // searches before the user's bind; nil searches after it, as the user
	QueryAs                     *Account // runs the queries; nil means the user
	GroupBase                   string   // where nested groups are searched for

	Vhost, Resource, Topic Query // nil allows everything
	Tags                   []TagQuery

	Log *slog.Logger // may be nil
}

// Indexes into auth.Identity.State. The last two are set only if queries run as the user.
const (
	stateDN = iota
	stateBindName
	statePassword
	stateSize
)

// Login implements auth.Backend.
func (b *Backend) Login(ctx context.Context, claim auth.Claim) (who auth.Identity, err error) {
	switch {
	case claim.User == "", !claim.Proven && claim.Password == "": // a directory takes that as anonymous, and answers success
		return who, auth.ErrRefused
	case claim.Proven && b.QueryAs == nil && claim.Password == "":
		return who, fmt.Errorf("%w: a login without a password needs other_bind", auth.ErrRefused)
	}
	v := userVariables(claim.User)
	account, err := b.authenticate(ctx, claim, v)
	if err != nil {
		return who, err
	}
	who = auth.Identity{Name: claim.User, State: make([]string, stateSize)}
	if who.State[stateDN] = v["user_dn"]; b.QueryAs == nil {
		who.State[stateBindName], who.State[statePassword] = account.DN, account.Password
	}
	if claim.Vhost != "" {
		v["vhost"] = claim.Vhost
	}
	e := b.evaluation(ctx, &who, v)
	for _, t := range b.Tags {
		has, err := t.query.holds(e)
		switch {
		case broken(err), refusedBind(err):
			return auth.Identity{}, fmt.Errorf("the query for the tag %s: %w", t.tag, err)
		case err != nil && b.Log != nil: // such as a size limit, which must not lock the user out
			b.Log.Warn("the directory refused the query for a tag, so the user does not get it", "user", claim.User, "tag", t.tag, "error", err)
		case has:
			who.Tags = append(who.Tags, t.tag)
		}
	}
	return who, nil
}

// authenticate checks the password, sets the variable user_dn and returns the user's account.
func (b *Backend) authenticate(ctx context.Context, claim auth.Claim, v variables) (user Account, err error) {
	user = Account{v.fillDN(cmp.Or(b.BindPattern, b.DNPattern)), claim.Password}
	v["user_dn"] = v.fillDN(b.DNPattern)
	binds := !claim.Proven || b.QueryAs == nil
	searcher := b.LookupAs
	if searcher == nil && !binds {
		searcher = b.QueryAs
	}
	if b.LookupAttribute != "" && searcher != nil {
		if err := b.lookUp(ctx, *searcher, v); err != nil {
			return user, err
		}
		user.DN = v["user_dn"]
	}
	if !binds {
		return user, nil
	}
	err = b.Directory.Bind(ctx, user)
	if refusedBind(err) {
		return user, auth.ErrRefused
	}
	if err == nil && b.LookupAttribute != "" && searcher == nil {
		err = b.lookUp(ctx, user, v)
	}
	return user, err
}

// refusedBind reports whether an error says that the account is unknown, locked or has another password.
func refusedBind(err error) bool {
	return goldap.IsErrorAnyOf(err, goldap.LDAPResultInvalidCredentials, goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultNoSuchObject,
		goldap.LDAPResultInappropriateAuthentication, goldap.LDAPResultConstraintViolation)
}

// lookUp sets user_dn to the entry that has the user's name. If there is none, the pattern's result stays.
func (b *Backend) lookUp(ctx context.Context, as Account, v variables) error {
	found, err := b.Directory.Search(ctx, as, Search{Base: b.LookupBase, Scope: goldap.ScopeWholeSubtree, Filter: equality(b.LookupAttribute, v.fill(b.DNPattern, nil))})
	switch {
	case err != nil:
		return fmt.Errorf("looking up the user: %w", err)
	case len(found) > 1:
		return fmt.Errorf("%w: several entries have this %s", auth.ErrRefused, b.LookupAttribute)
	case len(found) == 1:
		v["user_dn"] = found[0].DN
	}
	return nil
}

// Allows implements auth.Backend.
func (b *Backend) Allows(ctx context.Context, who *auth.Identity, q auth.Question) (bool, error) {
	if len(who.State) != stateSize {
		return false, errors.New("the login is not from a directory")
	}
	query, v := b.Vhost, userVariables(who.Name)
	v["user_dn"], v["vhost"] = who.State[stateDN], q.Vhost
	if q.Kind != "" {
		query, v["resource"], v["name"], v["permission"] = b.Resource, string(q.Kind), q.Name, q.Access.String()
	}
	if q.Kind == auth.Topic {
		query, v["routing_key"] = b.Topic, q.Key
	}
	if q.ClientID != "" {
		v["client_id"], v["variable_map.client_id"] = q.ClientID, q.ClientID
	}
	if query == nil {
		return true, nil
	}
	yes, err := query.holds(b.evaluation(ctx, who, v))
	if b.QueryAs == nil && refusedBind(err) {
		return false, auth.ErrStaleLogin
	}
	return yes, err
}

func (b *Backend) evaluation(ctx context.Context, who *auth.Identity, v variables) *evaluation {
	as := cmp.Or(b.QueryAs, &Account{who.State[stateBindName], who.State[statePassword]})
	return &evaluation{v, b.GroupBase, func(s Search) ([]Entry, error) { return b.Directory.Search(ctx, *as, s) }}
}

// variables are the values of ${name} in patterns.
type variables map[string]string

// userVariables returns the variables of a user name, which in Active Directory may be DOMAIN\user.
func userVariables(name string) variables {
	v := variables{"username": name}
	if domain, user, is := strings.Cut(name, `\`); is {
		v["ad_domain"], v["ad_user"] = domain, user
	}
	return v
}

var reference = regexp.MustCompile(`\$\{[\w.]+\}`)

// fill replaces the variables in a pattern, each passed through escape unless that is nil.
func (v variables) fill(pattern string, escape func(name, value string) string) string {
	return reference.ReplaceAllStringFunc(pattern, func(text string) string {
		name := text[2 : len(text)-1]
		switch value, set := v[name]; {
		case !set:
			return text
		case escape == nil:
			return value
		default:
			return escape(name, value)
		}
	})
}

// fillDN fills in a DN. Nothing is escaped in a pattern such as ${username} or ${username}@example.com,
// where a variable is not the value of an attribute.
func (v variables) fillDN(pattern string) string {
	return v.fill(pattern, func(name, value string) string {
		if name == "user_dn" || !strings.Contains(pattern, "=") {
			return value
		}
		return goldap.EscapeDN(value)
	})
}

// equality returns the filter for entries with a value.
func equality(attribute, value string) string {
	return "(" + attribute + "=" + goldap.EscapeFilter(value) + ")"
}
