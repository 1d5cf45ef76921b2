package main

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"amqpd/broker/auth"
	"amqpd/ctl"
	"amqpd/rabbitmq"
	"amqpd/store"
)

// choice is one allowed value of an enumerated setting.
type choice[T any] struct {
	word  string
	value T
}

// means returns the choice in which word stands for value.
func means[T any](word string, value T) choice[T] { return choice[T]{word, value} }

var logLevels = []choice[slog.Level]{
	means("debug", slog.LevelDebug), means("info", slog.LevelInfo), means("warn", slog.LevelWarn), means("error", slog.LevelError),
}

var syncModes = []choice[store.SyncMode]{
	means("always", store.SyncAlways), means("interval", store.SyncInterval), means("os", store.SyncOS),
}

// partitionHandlings maps RabbitMQ's strategies to whether a node in the minority pauses.
var partitionHandlings = []choice[bool]{means("ignore", false), means("autoheal", false), means("pause_minority", true)}

// pausesMinority parses cluster-partition-handling.
func pausesMinority(text string) (bool, error) {
	if why, lacks := (rabbitmq.Entry{Key: "cluster_partition_handling", Value: text}).NotHere(); lacks {
		return false, errors.New("is not supported: " + why)
	}
	return oneOf(partitionHandlings)(text)
}

var logFormats = []choice[string]{means("text", "text"), means("json", "json")}

// words returns choices whose values are their names.
func words(names []string) (choices []choice[string]) {
	for _, name := range names {
		choices = append(choices, choice[string]{name, name})
	}
	return choices
}

// oneOf accepts the words of choices.
func oneOf[T any](choices []choice[T]) func(string) (T, error) {
	return func(text string) (T, error) {
		var words []string
		for _, c := range choices {
			if c.word == text {
				return c.value, nil
			}
			words = append(words, c.word)
		}
		var zero T
		return zero, fmt.Errorf("is not one of %s", strings.Join(words, ", "))
	}
}

// mechanisms parses a non-empty list of SASL mechanisms.
func mechanisms(text string) ([]string, error) {
	names := list(text)
	if len(names) == 0 {
		return nil, errors.New("names no supported mechanism, so no client could log in")
	}
	for _, name := range names {
		if _, err := oneOf(words(auth.MechanismNames(true)))(name); err != nil {
			return nil, fmt.Errorf("names %s, which %w", name, err)
		}
	}
	return names, nil
}

// anyText accepts everything; the code that uses the value checks it.
func anyText(text string) (string, error) { return text, nil }

// nonEmpty accepts any non-empty text.
func nonEmpty(text string) (string, error) {
	if text == "" {
		return "", errors.New("is empty; give it a value")
	}
	return text, nil
}

// password accepts any non-empty text, except a value encrypted by RabbitMQ.
func password(text string) (string, error) {
	if strings.HasPrefix(text, "encrypted:") {
		return "", errors.New("is encrypted by RabbitMQ, and amqpd cannot decrypt it; write the password itself, or $(<FILE) to read it from a file")
	}
	return nonEmpty(text)
}

// pathPrefix parses a URL path prefix. Leading and trailing slashes are optional.
func pathPrefix(text string) (string, error) {
	text = strings.Trim(text, "/")
	if text == "" {
		return "", nil
	}
	if (&url.URL{Path: text}).EscapedPath() != text || strings.Contains(text, "//") {
		return "", errors.New("is not a path of letters, digits, dots, hyphens and underscores, such as /broker")
	}
	return "/" + text, nil
}

// yesOrNo accepts what strconv.ParseBool does.
func yesOrNo(text string) (bool, error) {
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, errors.New("is neither true nor false")
	}
	return v, nil
}

// number accepts integers from low to high.
func number[T ~uint16 | ~uint32](low, high T) func(string) (T, error) {
	return func(text string) (T, error) {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil || n < uint64(low) || n > uint64(high) {
			return 0, fmt.Errorf("is not a whole number from %d to %d", low, high)
		}
		return T(n), nil
	}
}

// duration accepts a Go duration from low to high. 0 needs no unit.
func duration(low, high time.Duration) func(string) (time.Duration, error) {
	return func(text string) (time.Duration, error) {
		d, err := time.ParseDuration(text)
		if err != nil || d < low || d > high {
			return 0, fmt.Errorf("is not a duration from %v to %v, such as 30s or 5m", low, high)
		}
		return d, nil
	}
}

// units lists the suffixes of a size. A bare M or G is rejected on purpose: some tools read it as a
// power of 1000 and others as a power of 1024.
var units = []choice[float64]{
	{"kib", 1 << 10}, {"mib", 1 << 20}, {"gib", 1 << 30}, {"tib", 1 << 40},
	{"kb", 1e3}, {"mb", 1e6}, {"gb", 1e9}, {"tb", 1e12}, {"b", 1}, {"", 1},
}

// size accepts bytes from low to high: 1048576, 50MB, 1.5GiB.
func size(low, high uint64) func(string) (uint64, error) {
	return func(text string) (uint64, error) {
		n, ok := parseBytes(text)
		if !ok {
			return 0, errors.New("is not a size such as 1048576, 50MB or 2GiB")
		}
		if n < low || n > high {
			return 0, fmt.Errorf("is not a size from %d to %d bytes", low, high)
		}
		return n, nil
	}
}

// narrow converts a size parser whose limits are below 4 GiB to return uint32.
func narrow(parser func(string) (uint64, error)) func(string) (uint32, error) {
	return func(text string) (uint32, error) {
		n, err := parser(text)
		return uint32(n), err
	}
}

// parseBytes parses a decimal number with an optional suffix from units.
func parseBytes(text string) (uint64, bool) {
	lower := strings.ToLower(strings.TrimSpace(text))
	for _, u := range units {
		digits, found := strings.CutSuffix(lower, u.word)
		if !found {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
		if err != nil || math.IsNaN(n) || n < 0 || n*u.value >= math.MaxInt64 {
			return 0, false
		}
		return uint64(n * u.value), true
	}
	return 0, false
}

// memoryLimit is the memory-limit setting: a fraction of the available memory, or a number of bytes.
// Exactly one of the two is above 0.
type memoryLimit struct {
	fraction float64 // 0 < fraction <= 1
	bytes    uint64
}

// parseMemoryLimit accepts a fraction up to 1, such as 0.6, or a size, such as 2GiB.
func parseMemoryLimit(text string) (memoryLimit, error) {
	if f, err := strconv.ParseFloat(text, 64); err == nil && f > 0 && f <= 1 {
		return memoryLimit{fraction: f}, nil
	}
	n, ok := parseBytes(text)
	if !ok || n == 0 {
		return memoryLimit{}, errors.New("is neither a fraction such as 0.6 nor a size such as 2GiB")
	}
	return memoryLimit{bytes: n}, nil
}

// of returns the limit in bytes on a machine with total bytes of memory. It returns 0 for a fraction
// of an unknown total.
func (l memoryLimit) of(total uint64) uint64 {
	if l.bytes > 0 {
		return l.bytes
	}
	return uint64(l.fraction * float64(total))
}

// list splits text at commas, trimming spaces and dropping empty items.
func list(text string) []string {
	var items []string
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// users parses a list of names. "none" is the empty list, because an empty environment variable counts
// as not set. It never returns nil, which the broker takes to mean the default.
func users(text string) ([]string, error) {
	if text == "none" {
		text = ""
	}
	return append([]string{}, list(text)...), nil
}

// addresses accepts a list of host:port.
func addresses(text string) ([]string, error) {
	items := list(text)
	for _, item := range items {
		if err := checkAddress(item); err != nil {
			return nil, err
		}
	}
	return items, nil
}

// optionalAddress accepts one host:port or an empty value.
func optionalAddress(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	return text, checkAddress(text)
}

// checkAddress checks that a is host:port with a numeric port. An empty host means all interfaces, and
// IPv6 hosts need brackets.
func checkAddress(a string) error {
	_, port, err := net.SplitHostPort(a)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil {
		return errors.New("is not host:port, such as 127.0.0.1:5672, [::1]:5672 or :5672 for every interface")
	}
	return nil
}

// nodeName parses name@host, and replaces <hostname> with the machine's host name.
func nodeName(text string) (string, error) {
	if strings.Contains(text, "<hostname>") {
		host, err := os.Hostname()
		if err != nil {
			return "", fmt.Errorf("needs this machine's host name, which is unavailable (%w); write the name out", err)
		}
		text = strings.ReplaceAll(text, "<hostname>", host)
	}
	name, host, found := strings.Cut(text, "@")
	if !found || !plainName(name) || !plainName(host) {
		return "", errors.New("is not name@host in letters, digits, dots, hyphens and underscores")
	}
	return text, nil
}

// plainName reports whether s is non-empty and safe in a node name, a file name and a URL.
func plainName(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r))
	})
}

// suggest ends the message about an unknown word: with a similar candidate after prefix if there is
// one, or else with otherwise.
func suggest(prefix, word string, candidates []string, otherwise string) string {
	if near, found := ctl.Similar(word, candidates); found {
		return "did you mean " + prefix + near + "?"
	}
	return otherwise
}
