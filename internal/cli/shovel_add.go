package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/links/shovel"
	"amqpd/internal/plumbing/units"
)

// ownVhost is the URI of the virtual host that a shovel is in, also after an export and an import into another one.
const ownVhost = "amqp://?own_vhost=true"

// shovelAdd is amqpd shovel add, with its flags.
type shovelAdd struct {
	consent
	replace bool

	fromURI, toURI           string
	fromExchange, toExchange bool

	concurrency    int
	timeout        time.Duration
	headers        []string
	signingSecrets []string
	deadLetterOn   []string
}

// The flags that suit only one kind of destination.
var (
	brokerFlags   = []string{"to-uri", "to-exchange"}
	endpointFlags = []string{"concurrency", "request-timeout", "header", "signing-secret", "dead-letter-on"}
)

func shovelAddCommand() *cobra.Command {
	var a shovelAdd
	cmd := &cobra.Command{
		Use:   "add NAME SOURCE TO [KEY=VALUE...]",
		Short: "Create a shovel from a queue to a URL, a queue or an exchange",
		Long: `Create a shovel that moves the messages of the queue SOURCE to TO. If TO begins with http:// or
https://, the shovel posts each message there, and the setting shovel-http-allow must list that
host. Otherwise TO is a queue. "amqpd help reference/shovels-and-federation" lists further keys.

Keep secrets off the command line: in a URL, a URI, a header or the signing secret, write '${NAME}'
in single quotes for an environment variable, or give @FILE in place of the value.`,
		Example: `  amqpd shovel add hook orders https://example.com/orders --signing-secret @secret.txt
  amqpd shovel add mail jobs https://example.com/send --header 'Authorization: Bearer ${TOKEN}'
  amqpd shovel add east outbox inbox --to-uri 'amqps://app:${PASSWORD}@east.example.com'
  amqpd shovel add audit events log --from-exchange src-exchange-key='#'`,
	}
	flags := cmd.Flags()
	flags.IntVar(&a.concurrency, "concurrency", 1, "the `number` of requests at a time; 1 keeps the order")
	flags.Var(units.DurationFlag(&a.timeout), "request-timeout", "how long the endpoint may take to answer; by default 30s")
	flags.StringArrayVar(&a.headers, "header", nil, "a header of each request, as `'Name: value'`; may be repeated")
	flags.StringArrayVar(&a.signingSecrets, "signing-secret", nil, "sign each request with this `secret`, as Standard Webhooks does; twice during a rotation")
	flags.StringSliceVar(&a.deadLetterOn, "dead-letter-on", nil, "dead-letter a message that gets one of these `statuses`, such as 400,422")
	flags.StringVar(&a.fromURI, "from-uri", "", "the `URI` of the broker that has SOURCE; by default this virtual host")
	flags.StringVar(&a.toURI, "to-uri", "", "the `URI` of the broker that has TO; by default this virtual host")
	flags.BoolVar(&a.fromExchange, "from-exchange", false, "SOURCE is an exchange, which is bound with src-exchange-key")
	flags.BoolVar(&a.toExchange, "to-exchange", false, "TO is an exchange")
	flags.BoolVar(&a.replace, "replace", false, "replace a shovel of this name that has another definition")
	return newCommand(a.addFlags(cmd), connected(a.run))
}

func (a *shovelAdd) run(c *call, args []string) error {
	name := args[0]
	value, err := a.definition(c, args[1], args[2], args[3:])
	if err != nil {
		return err
	}
	var old struct{ Value json.RawMessage }
	route := shovels.in(c.vhost, name)
	err = c.get(route, &old)
	if err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) {
		return err
	}
	sentence := fmt.Sprintf("Added the shovel %q.", name)
	if old.Value != nil {
		differing := differingKeys(old.Value, value)
		switch {
		case len(differing) == 0 && !a.dryRun:
			return c.reportStart(name, fmt.Sprintf("The shovel %q exists already, with this definition.", name))
		case len(differing) > 0 && !a.replace:
			return fmt.Errorf("the shovel %q exists, and differs in %s; add --replace to change it", name, strings.Join(differing, ", "))
		}
		sentence = fmt.Sprintf("Replaced the shovel %q, which differed in %s.", name, strings.Join(differing, ", "))
	}
	preview, err := c.preview(path("preview", "shovels", c.vhost, name), object{"value": value})
	if err != nil {
		return err
	}
	proceed, err := c.confirm(a.consent, preview.shovelPlan(c, fmt.Sprintf("Set the shovel %q?", name)))
	if !proceed {
		return err
	}
	err = c.do(http.MethodPut, route, object{"value": value}, nil)
	if err != nil {
		return err
	}
	return c.reportStart(name, sentence)
}

// definition returns the value of the shovel's parameter, as the node would store it.
func (a *shovelAdd) definition(c *call, source, to string, pairs []string) (json.RawMessage, error) {
	value, err := a.destination(c, to)
	if err != nil {
		return nil, err
	}
	value["src-uri"], err = readSecret("--from-uri", cmp.Or(a.fromURI, ownVhost))
	if err != nil {
		return nil, err
	}
	source, err = expandVariables("SOURCE", source)
	if err != nil {
		return nil, err
	}
	if !a.fromExchange && a.fromURI == "" && c.isMistakenForQueue(source) {
		return nil, usageError("SOURCE looks like a URL or a file, and no queue has that name; name another broker with --from-uri")
	}
	value[endKey("src", a.fromExchange)] = source
	further, err := parseShovelPairs(pairs)
	if err != nil {
		return nil, err
	}
	for key, v := range further {
		if _, twice := value[key]; twice {
			return nil, usageError("%s is set by an argument or a flag of the command, and cannot also be given as KEY=VALUE", key)
		}
		value[key] = v
	}
	for _, side := range []string{"src", "dest"} {
		if queue, has := value[side+"-queue"]; has && value[side+"-protocol"] == "amqp10" { // AMQP 1.0 has addresses instead
			value[side+"-address"] = queue
			delete(value, side+"-queue")
		}
	}
	text, err := json.Marshal(value)
	return meta.Parameter{Vhost: c.vhost, Value: text}.InOwnVhost().Value, err
}

func endKey(side string, isExchange bool) string {
	if isExchange {
		return side + "-exchange"
	}
	return side + "-queue"
}

// parseShovelPairs parses the further keys of a shovel. Variables and files work in their values as they do in the flags.
func parseShovelPairs(pairs []string) (object, error) {
	values, err := parsePairs(pairs, shovelKeys())
	if err != nil {
		return nil, err
	}
	for key, value := range values {
		text, isText := value.(string)
		switch {
		case isText && key == "dest-signing-secret":
			values[key], err = readSecret(key, text)
		case key == "dest-signing-secret":
			values[key], err = readJSONSecrets(value)
		case isText:
			values[key], err = expandVariables(key, text)
		case key == "dest-headers":
			values[key], err = readJSONHeaders(value.(json.RawMessage))
		}
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// shovelKeys tells parsePairs which keys take a text, so that the routing key 404 does not become a number.
func shovelKeys() (known []settingKey) {
	keys, _ := shovel.Keys()
	for _, k := range keys {
		if k.Takes == "name" || k.Takes == "text" {
			known = append(known, settingKey{Key: k.Name, Type: "text"})
		}
	}
	return known
}

// destination returns the keys that say where the messages go.
func (a *shovelAdd) destination(c *call, typed string) (object, error) {
	to, err := readSecret("TO", typed)
	if err != nil {
		return nil, err
	}
	lower := strings.ToLower(to)
	if strings.HasPrefix(lower, "http://") || strings.HasPrefix(lower, "https://") {
		if flag := c.firstGiven(brokerFlags); flag != "" {
			return nil, usageError("--%s does not suit a URL as TO", flag)
		}
		return a.endpoint(c, to)
	}
	if to != typed || strings.Contains(to, "://") { // as a queue's name, a secret would be there for all to see
		return nil, usageError("TO must be a queue's name, or a URL that begins with http:// or https://; name another broker with --to-uri")
	}
	if flag := c.firstGiven(endpointFlags); flag != "" {
		return nil, usageError("--%s needs a TO that begins with http:// or https://", flag)
	}
	if !a.toExchange && a.toURI == "" && c.isMistakenForQueue(to) {
		return nil, usageError("TO looks like a URL, but does not begin with http:// or https://; if you mean a queue of that name, declare the queue first")
	}
	uri, err := readSecret("--to-uri", cmp.Or(a.toURI, ownVhost))
	return object{"dest-uri": uri, endKey("dest", a.toExchange): to}, err
}

// notAName matches what people type for an address or a file, and hardly for a queue.
var notAName = regexp.MustCompile(`(?i)` + strings.Join([]string{
	`^@`, `://`, `^https?[:/]`, `^//`, `^www\.`,
	`^(localhost|\d+\.\d+\.\d+\.\d+|\[[\da-f:]+\])($|[:/?])`, // a host that is no domain
	`^[\w.-]+:\d{2,5}($|[/?])`,                               // a host with a port
	`^[\w.-]+\.[a-z]{2,}[/?]`,                                // a domain with a path
	`^[\w.-]+\.(com|net|org|io)$`,
}, "|"))

// isMistakenForQueue reports whether an end of a shovel looks like an address or a file, and is not the name of a queue. The
// shovel would declare a queue of that name, so that messages would go to the wrong place, and a secret in the name would be there for all to see.
func (c *call) isMistakenForQueue(name string) bool {
	return notAName.MatchString(name) && c.get(queues.in(c.vhost, name), new(struct{})) != nil
}

// firstGiven returns the first of some flags that is on the command line, or "".
func (c *call) firstGiven(flags []string) string {
	if i := slices.IndexFunc(flags, c.cmd.Flags().Changed); i >= 0 {
		return flags[i]
	}
	return ""
}

// endpoint returns the keys of an HTTP destination. It leaves out those that have their defaults.
func (a *shovelAdd) endpoint(c *call, url string) (value object, err error) {
	value = object{"dest-uri": url}
	given := c.cmd.Flags().Changed
	if given("concurrency") {
		value["dest-concurrency"] = a.concurrency
	}
	if given("request-timeout") {
		value["dest-timeout"] = a.timeout.Seconds()
	}
	if given("dead-letter-on") {
		value["dest-dead-letter-on"], err = parseStatuses(a.deadLetterOn)
	}
	if given("header") && err == nil {
		value["dest-headers"], err = parseRequestHeaders(a.headers)
	}
	if given("signing-secret") && err == nil {
		value["dest-signing-secret"], err = readSigningSecrets("--signing-secret", a.signingSecrets)
	}
	return value, err
}

// parseStatuses reads the values of --dead-letter-on. It takes no class such as 4xx, because that class has 401 and 429, and
// an expired token or a quota would then dead-letter the whole queue.
func parseStatuses(typed []string) ([]int, error) {
	codes := make([]int, len(typed))
	for i, text := range typed {
		code, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil {
			return nil, usageError("--dead-letter-on takes single status codes, such as 400,404,422, and not %q", text)
		}
		codes[i] = code
	}
	return codes, nil
}

// readSigningSecrets returns the value of dest-signing-secret, which is a text for one secret and a list for more.
func readSigningSecrets(what string, typed []string) (value any, err error) {
	secrets := make([]string, len(typed))
	for i := range typed {
		secrets[i], err = readSecret(what, typed[i])
		if err != nil {
			return nil, err
		}
	}
	if len(secrets) == 1 {
		return secrets[0], nil
	}
	return secrets, nil
}

// readJSONSecrets resolves the items of a list in the key dest-signing-secret.
func readJSONSecrets(value any) (any, error) {
	var typed []string
	text, _ := value.(json.RawMessage)
	if json.Unmarshal(text, &typed) != nil {
		return nil, usageError("dest-signing-secret must be a secret, or a JSON list of two; or give each secret with --signing-secret")
	}
	return readSigningSecrets("dest-signing-secret", typed)
}

// parseRequestHeaders reads the values of --header. A file has one header on each line. No error quotes a value.
func parseRequestHeaders(flags []string) (map[string]string, error) {
	headers := map[string]string{}
	for _, flag := range flags {
		lines, err := headerLines(flag)
		if err != nil {
			return nil, err
		}
		for _, line := range lines {
			name, value, _ := strings.Cut(line, ":")
			if name == "" || strings.TrimSpace(value) == "" || strings.Contains(name, " ") {
				return nil, usageError("a --header must have the form 'Name: value'")
			}
			if headers[name] != "" {
				return nil, usageError("the header %s is given twice", name)
			}
			headers[name], err = readHeaderValue(name, strings.TrimSpace(value))
			if err != nil {
				return nil, err
			}
		}
	}
	return headers, nil
}

// headerLines returns the headers in one --header, which may be a file or a variable. It leaves out empty lines and comments.
func headerLines(flag string) (lines []string, err error) {
	name, _, _ := strings.Cut(flag, ":")
	if flag == "" || strings.HasPrefix(name, "@") || strings.Contains(name, "${") {
		flag, err = readSecret("--header", flag)
	}
	for line := range strings.Lines(flag) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	if err == nil && lines == nil {
		err = usageError("a --header must have the form 'Name: value'")
	}
	return lines, err
}

// readHeaderValue resolves the variables or the file in the value of a header. A file may follow a scheme, as in Bearer @token.txt.
func readHeaderValue(name, typed string) (string, error) {
	scheme, rest, _ := strings.Cut(typed, " ")
	if strings.HasPrefix(rest, "@") {
		secret, err := readSecret("the header "+name, rest)
		return scheme + " " + secret, err
	}
	return readSecret("the header "+name, typed)
}

// readJSONHeaders resolves the values in the key dest-headers.
func readJSONHeaders(text json.RawMessage) (headers map[string]string, err error) {
	if json.Unmarshal(text, &headers) != nil {
		return nil, usageError("dest-headers must be a JSON object of texts; or give each header with --header")
	}
	for name, value := range headers {
		headers[name], err = readHeaderValue(name, value)
		if err != nil {
			return nil, err
		}
	}
	return headers, nil
}

// differingKeys returns the names of the members in which two JSON objects differ.
func differingKeys(a, b json.RawMessage) []string {
	var was, is object
	_ = json.Unmarshal(a, &was) // an imported value may be no object, and then differs in all keys
	_ = json.Unmarshal(b, &is)
	keys := slices.Concat(slices.Collect(maps.Keys(was)), slices.Collect(maps.Keys(is)))
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return reflect.DeepEqual(was[key], is[key]) })
}
