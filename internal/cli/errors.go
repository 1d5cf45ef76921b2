package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"amqpd/ctl"
	"amqpd/internal/exitcode"
	"amqpd/internal/nodeclient"
	"amqpd/internal/terminal"
)

// usageError returns the error for a command line that cannot work as it is typed.
func usageError(format string, args ...any) error {
	return exitcode.AsUsage(errors.New(terminal.Printable(fmt.Sprintf(format, args...))))
}

// finalError turns an action's error into one printable line with an exit code.
func (c *call) finalError(err error) error {
	if err == nil || exitcode.IsUsage(err) {
		return err
	}
	text := c.explain(err).Error()
	if c.node != nil && c.node.WaitsFor != "" { // the lack of a majority has probably caused the failure
		text = strings.TrimSuffix(text, ".") + ". " + c.node.WaitsFor
	}
	return exitcode.AsFailure(errors.New(terminal.Printable(text)))
}

// explainUnreachable explains why no node was found.
func explainUnreachable(err error) error {
	why := strings.ReplaceAll(err.Error(), "\n", "; ")
	refusal := (*nodeclient.Error)(nil)
	switch {
	case errors.Is(err, nodeclient.ErrBadURL):
		return usageError("%v", err)
	case errors.As(err, &refusal) && refusal.Reason == "Not management user":
		return errors.New("the user in the URL may not use the HTTP API; an administrator can allow that with: amqpd ctl set_user_tags USER management")
	case errors.As(err, &refusal) && refusal.Status == http.StatusUnauthorized:
		return fmt.Errorf("the node refused the login (%s); check the user and password in the URL, as in http://user:password@host:15672", why)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the node did not answer within %v", connectTimeout)
	}
	return fmt.Errorf("cannot reach a node: %s. Start one, or name it with --node, --data-dir or --url", why)
}

// explain replaces the terse refusals of the HTTP API, which are RabbitMQ's, with sentences.
func (c *call) explain(err error) error {
	refusal := (*nodeclient.Error)(nil)
	if !errors.As(err, &refusal) {
		return err
	}
	if refusal.Status == http.StatusNotFound || refusal.Status == http.StatusUnauthorized {
		if missing := c.checkVhost(); missing != nil {
			return missing
		}
	}
	return err
}

// checkVhost fails if the user cannot see the virtual host. If the node does not say, checkVhost succeeds.
func (c *call) checkVhost() error {
	names, err := c.names(path("vhosts"))
	if err != nil {
		return nil //nolint:nilerr // the caller has a better error
	}
	for _, name := range names {
		if name == c.vhost {
			return nil
		}
	}
	hint := suggest(c.vhost, names, "choose one with --vhost")
	if user := c.node.Base.User.Username(); user != "" {
		return fmt.Errorf("there is no virtual host %q that the user %q may use; %s", c.vhost, user, hint)
	}
	return fmt.Errorf("there is no virtual host %q; %s", c.vhost, hint)
}

// kind is a kind of object that has a name within a virtual host.
type kind struct {
	noun       string
	collection string // its part of an API path
	lister     string // the command that lists such objects
}

var queues = kind{"queue", "queues", "amqpd queue list"}

// names returns the names in a list of the API.
func (c *call) names(listPath string) ([]string, error) {
	var list []struct{ Name string }
	err := c.get(listPath+"?columns=name", &list)
	names := make([]string, len(list))
	for i, item := range list {
		names[i] = item.Name
	}
	return names, err
}

// orMissing explains an error of a request about one object: a 404 becomes a sentence that suggests a similar name.
func (c *call) orMissing(err error, k kind, name string) error {
	if !nodeclient.HasStatus(err, http.StatusNotFound) {
		return err
	}
	return c.missing(k, name)
}

// missing returns the error for an object that does not exist.
func (c *call) missing(k kind, name string) error {
	names, err := c.names(path(k.collection, c.vhost))
	if err != nil {
		return err
	}
	return fmt.Errorf("there is no %s %q in the virtual host %s; %s", k.noun, name, c.vhost, suggest(name, names, "see "+k.lister))
}

// suggest ends the message about an unknown word: with a similar candidate if there is one, or else with otherwise.
func suggest(word string, candidates []string, otherwise string) string {
	if near, found := ctl.Similar(word, candidates); found && near != word {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return otherwise
}
