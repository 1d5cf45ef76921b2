package rabbitconf

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/config/parse"
	"amqpd/internal/plumbing/units"
	"amqpd/internal/rabbitmq"
)

// jsonRule is one rule of such a setting.
type jsonRule = map[string]any

// rulesOf turns entries into a JSON list with one rule for each value of the part of their keys at
// index id. It calls add with that value, and with the last part of the key, spelt with dashes.
func rulesOf(found []rabbitmq.Entry, id int, add func(r jsonRule, id, key, value string)) (string, bool) {
	var rules []jsonRule
	byID := map[string]jsonRule{}
	for _, e := range found {
		parts := rabbitmq.Parts(e.Key)
		if byID[parts[id]] == nil {
			byID[parts[id]] = jsonRule{}
			rules = append(rules, byID[parts[id]])
		}
		key := strings.TrimPrefix(strings.ReplaceAll(parts[len(parts)-1], "_", "-"), "vhost-")
		add(byID[parts[id]], parts[id], key, e.Value)
	}
	return JSONText(rules), true
}

// JSONText encodes strings, numbers and their containers, which cannot fail.
func JSONText(v any) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v)
	return strings.TrimSpace(b.String())
}

// integerOr returns text as a number. Other text is left for the setting's parser to reject.
func integerOr(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	return text
}

// VhostLimitsOf turns RabbitMQ's default_limits into the JSON of default-vhost-limits.
func VhostLimitsOf(found []rabbitmq.Entry) (string, bool) {
	return rulesOf(found, 2, func(r jsonRule, _, key, value string) {
		if r[key] = value; key != "pattern" {
			r[key] = integerOr(value)
		}
	})
}

// VhostUsersOf turns RabbitMQ's default_users into the JSON of default-vhost-users.
func VhostUsersOf(found []rabbitmq.Entry) (string, bool) {
	return rulesOf(found, 1, func(r jsonRule, name, key, value string) {
		if r["name"], r[key] = name, value; key == "tags" {
			r[key] = parse.List(value)
		}
	})
}

// VhostPoliciesOf turns RabbitMQ's default_policies into the JSON of default-vhost-policies.
func VhostPoliciesOf(found []rabbitmq.Entry) (string, bool) {
	return rulesOf(found, 2, func(r jsonRule, name, key, value string) {
		if r["name"] == nil {
			r["name"], r["definition"] = name, jsonRule{}
		}
		definition := r["definition"].(jsonRule)
		switch key {
		case "pattern", "queue-pattern", "apply-to":
			r[key] = value
		case "expires", "message-ttl":
			definition[key] = millisecondsOr(value)
		case "max-length-bytes", "max-in-memory-bytes":
			definition[key] = value
			if n, ok := units.Bytes(confSizes.Replace(value)); ok {
				definition[key] = n
			}
		default:
			definition[key] = integerOr(value)
		}
	})
}

// confSizes converts the units of the sizes in RabbitMQ's schema, which are powers of 1024.
var confSizes = strings.NewReplacer("KB", "KiB", "kb", "KiB", "MB", "MiB", "mb", "MiB", "GB", "GiB", "gb", "GiB")

// confDuration matches one term of a duration in rabbitmq.conf, such as 1d12h, and confUnits holds the
// units. An f is a fortnight.
var (
	confDuration = regexp.MustCompile(`(\d+(?:\.\d+)?)(ms|[smhdwf])`)
	confUnits    = map[string]time.Duration{
		"ms": time.Millisecond, "s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour, "f": 14 * 24 * time.Hour,
	}
)

// millisecondsOr returns a duration of rabbitmq.conf in milliseconds, or else integerOr(text).
func millisecondsOr(text string) any {
	terms := confDuration.FindAllStringSubmatch(text, -1)
	if terms == nil || confDuration.ReplaceAllString(text, "") != "" {
		return integerOr(text)
	}
	var sum float64
	for _, term := range terms {
		n, _ := strconv.ParseFloat(term[1], 64)
		sum += n * float64(confUnits[term[2]].Milliseconds())
	}
	return int64(sum)
}
