package cli

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/passwords"
)

const (
	// headerPrefix begins the name of each header's variable, so that no message can set a variable such as PATH or BASH_ENV.
	headerPrefix = "AMQP_HEADER_"
	// The limits of one header's variable and of all together, in bytes. The kernel refuses to start a program with an environment
	// that is too large, and Linux promises only 128 KiB.
	maxHeaderVariable  = 16 << 10
	maxHeaderVariables = 64 << 10
)

// inheritedEnvironment returns the variables that a command inherits: all but the broker's secrets and the headers of some other
// message. A URL loses only its password. Without the URL, an amqpd in the command would silently use the local node instead.
func inheritedEnvironment(own []string) (inherited []string) {
	for _, variable := range own {
		name, value, _ := strings.Cut(variable, "=")
		switch {
		case strings.HasPrefix(name, headerPrefix):
		case !strings.HasPrefix(name, "AMQPD_") && !strings.HasPrefix(name, "RABBITMQ_"):
			inherited = append(inherited, variable)
		case !passwords.IsName(name):
			inherited = append(inherited, name+"="+nodeclient.HidePasswords(value))
		}
	}
	return inherited
}

// messageEnvironment returns the environment of the command for a message. The variable of a missing property is empty.
// AMQP_OMITTED counts the values that no variable can hold.
func messageEnvironment(inherited []string, queue string, attempt int64, d *amqp.Delivery) []string {
	var timestamp string
	if !d.Timestamp.IsZero() {
		timestamp = strconv.FormatInt(d.Timestamp.Unix(), 10)
	}
	headers, omitted := headerVariables(d.Headers)
	environment := slices.Concat(inherited, headers)
	for name, value := range map[string]string{
		"QUEUE":            queue,
		"EXCHANGE":         d.Exchange,
		"ROUTING_KEY":      d.RoutingKey,
		"REDELIVERED":      strconv.FormatBool(d.Redelivered),
		"ATTEMPT":          strconv.FormatInt(attempt, 10),
		"CONTENT_TYPE":     d.ContentType,
		"CONTENT_ENCODING": d.ContentEncoding,
		"DELIVERY_MODE":    strconv.Itoa(int(max(d.DeliveryMode, amqp.Transient))),
		"PRIORITY":         strconv.Itoa(int(d.Priority)),
		"CORRELATION_ID":   d.CorrelationId,
		"REPLY_TO":         d.ReplyTo,
		"EXPIRATION":       d.Expiration,
		"MESSAGE_ID":       d.MessageId,
		"TIMESTAMP":        timestamp,
		"TYPE":             d.Type,
		"USER_ID":          d.UserId,
		"APP_ID":           d.AppId,
	} {
		if strings.ContainsRune(value, 0) {
			value = ""
			omitted++
		}
		environment = append(environment, "AMQP_"+name+"="+value) // package exec uses the last value of a name
	}
	return append(environment, "AMQP_OMITTED="+strconv.Itoa(omitted))
}

// notInName matches the characters that a shell does not take in the name of a variable.
var notInName = regexp.MustCompile(`[^A-Za-z0-9]`)

// headerVariables returns the variables for the headers of a message. It omits a header that has a NUL byte, is too large, or
// would get the name of another header, as a_b would beside a-b.
func headerVariables(headers amqp.Table) (variables []string, omitted int) {
	room := maxHeaderVariables
	taken := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(headers)) {
		name := headerPrefix + strings.ToUpper(notInName.ReplaceAllString(key, "_"))
		value, err := headerText(headers[key])
		variable := name + "=" + value
		if err != nil || taken[name] || strings.ContainsRune(value, 0) || len(variable) > min(room, maxHeaderVariable) {
			omitted++
		} else {
			variables = append(variables, variable)
			room -= len(variable)
		}
		taken[name] = true
	}
	return variables, omitted
}

// headerText returns text and bytes as they are, a time in seconds since 1970, and any other value as JSON.
func headerText(value any) (string, error) {
	switch v := value.(type) {
	case string:
		return v, nil
	case []byte:
		return string(v), nil
	case time.Time:
		return strconv.FormatInt(v.Unix(), 10), nil
	}
	text, err := json.Marshal(value)
	return string(text), err
}
