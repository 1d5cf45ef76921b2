package main

import (
	"cmp"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"amqpd/cluster/meta"
	"amqpd/memory"
	"amqpd/rabbitmq"
)

// rabbitKeys lists the keys of RabbitMQ's configuration that supply a setting.
type rabbitKeys struct {
	keys string // space-separated patterns for rabbitmq.Match
	// text builds the setting's value from the entries found, which are in the order of keys. It
	// returns false if they do not set it. If text is nil, the first value is used.
	text func(found []rabbitmq.Entry) (string, bool)
}

// find returns the setting's value in c, and the entry that it comes from.
func (t rabbitKeys) find(c rabbitmq.Conf) (text string, from rabbitmq.Entry, is bool) {
	found := c.Find(strings.Fields(t.keys))
	if len(found) == 0 {
		return "", from, false
	}
	if text, is = found[0].Value, true; t.text != nil {
		text, is = t.text(found)
	}
	return text, found[0], is
}

// each returns a text function that applies f to the first value.
func each(f func(string) string) func([]rabbitmq.Entry) (string, bool) {
	return func(found []rabbitmq.Entry) (string, bool) { return f(found[0].Value), true }
}

// valueOf returns the value of the first entry whose key has the given suffix, or "".
func valueOf(found []rabbitmq.Entry, end string) string {
	for _, e := range found {
		if strings.HasSuffix(e.Key, end) {
			return e.Value
		}
	}
	return ""
}

// listeners converts ports and addresses to a list of addresses. The value "none" disables all.
func listeners(found []rabbitmq.Entry) (string, bool) {
	var all []string
	for _, e := range found {
		if e.Value == "none" {
			return "", true
		}
		all = append(all, address("", e.Value))
	}
	return strings.Join(all, ","), true
}

// address joins a host, or "" for all interfaces, to a port, which may already include a host.
func address(host, port string) string {
	if colon := strings.LastIndexByte(port, ':'); colon >= 0 { // also matches ::1:5672
		host, port = port[:colon], port[colon+1:]
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), port)
}

// webAddress builds an address from a group's port and ip keys. The value "none" disables it.
func webAddress(port string) func([]rabbitmq.Entry) (string, bool) {
	return func(found []rabbitmq.Entry) (string, bool) {
		if found[0].Value == "none" {
			return "", true
		}
		return address(valueOf(found, ".ip"), cmp.Or(valueOf(found, ".port"), port)), true
	}
}

// webKeys are the listener keys of RabbitMQ's management plugin, in their current and old forms.
const webKeys = "management.tcp.port management.tcp.ip management.listener.port management.listener.ip management.listener.ssl " +
	"management.ssl.port management.ssl.ip management.ssl.certfile"

// web returns the management listener with TLS, or the one without. As in RabbitMQ, configuring only
// the TLS listener disables the plain one.
func web(secure bool) func([]rabbitmq.Entry) (string, bool) {
	return func(found []rabbitmq.Entry) (string, bool) {
		var plain, tls []rabbitmq.Entry
		old := valueOf(found, "listener.ssl") == "true"
		for _, e := range found {
			switch {
			case strings.HasPrefix(e.Key, "management.ssl."), old && strings.HasPrefix(e.Key, "management.listener."):
				tls = append(tls, e)
			case e.Key != "management.listener.ssl":
				plain = append(plain, e)
			}
		}
		switch {
		case secure && len(tls) > 0:
			return webAddress("15671")(tls)
		case !secure && len(plain) > 0:
			return webAddress("15672")(plain)
		}
		return "", len(tls) > 0
	}
}

// chosen lists the names that are enabled, either as key.NAME = true or as key = NAME. It returns
// "none" if there are none.
func chosen(found []rabbitmq.Entry) (string, bool) {
	var names []string
	for _, e := range found {
		_, name, single := strings.Cut(e.Key, ".")
		switch {
		case !single && e.Value != "none":
			names = append(names, e.Value)
		case single && !slices.Contains([]string{"false", "no", "off", "0"}, strings.ToLower(e.Value)):
			names = append(names, rabbitmq.Unescape(name))
		}
	}
	if len(names) == 0 {
		return "none", true
	}
	return strings.Join(names, ","), true
}

// milliseconds converts a timeout. RabbitMQ's words for no timeout, and values of about a year or
// more, become 0.
func milliseconds(text string) string {
	if ms, err := strconv.ParseFloat(text, 64); text == "undefined" || text == "infinity" || err == nil && ms > 3e10 {
		return "0"
	}
	return text + "ms"
}

// longest converts a timeout that amqpd cannot disable: "infinity" becomes one hour.
func longest(text string) string {
	if text == "infinity" {
		return "1h"
	}
	return text + "ms"
}

// amount converts RabbitMQ's size suffixes (k, M, G), those of Kubernetes (Mi, Gi) and percentages to
// amqpd's syntax.
func amount(text string) string {
	if percent, err := strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64); err == nil && strings.HasSuffix(text, "%") {
		return strconv.FormatFloat(percent/100, 'f', -1, 64)
	}
	if number, is := strings.CutSuffix(text, "i"); is {
		text = number
	}
	if text != "" && strings.ContainsRune("kKMGT", rune(text[len(text)-1])) {
		return text + "iB"
	}
	return text
}

// memoryLimitOf returns a size or a fraction of the memory. A fraction above 1 is capped at 1.
func memoryLimitOf(found []rabbitmq.Entry) (string, bool) {
	if share, err := strconv.ParseFloat(found[0].Value, 64); err == nil && share > 1 && strings.HasSuffix(found[0].Key, ".relative") {
		return "1", true
	}
	return amount(found[0].Value), true
}

// hashing converts the hash algorithm for new passwords. MD5 is supported only for imported hashes, so
// it becomes SHA-256.
func hashing(text string) string {
	if text == meta.HashMD5 {
		return meta.HashSHA256
	}
	return text
}

// unlimited converts 0, which means no limit in RabbitMQ, to the maximum value.
func unlimited(most string) func(string) string {
	return func(text string) string {
		if text == "0" {
			return most
		}
		return text
	}
}

// totalMemoryKey replaces the detected size of the memory.
const totalMemoryKey = "total_memory_available_override_value"

// diskSpace returns a size, which RabbitMQ may specify relative to the machine's memory or to its override.
func diskSpace(found []rabbitmq.Entry) (string, bool) {
	if found[0].Key == totalMemoryKey {
		return "", false
	}
	total := memory.Total()
	if last := found[len(found)-1]; last.Key == totalMemoryKey {
		if n, err := size(1, 1<<62)(amount(last.Value)); err == nil { // memory-total reports an error
			total = n
		}
	}
	if share, err := strconv.ParseFloat(found[0].Value, 64); err == nil && strings.HasSuffix(found[0].Key, ".relative") {
		return strconv.FormatUint(uint64(share*float64(total)), 10), true
	}
	return amount(found[0].Value), true
}

// levels maps RabbitMQ's log levels to amqpd's.
var levels = map[string]string{
	"notice": "info", "warning": "warn", "critical": "error", "alert": "error", "emergency": "error", "none": "error",
}

// level converts a log level.
func level(text string) string {
	if ours, is := levels[text]; is {
		return ours
	}
	return text
}

// logFormatOf returns the log format. In Erlang terms it is given as a module with options.
func logFormatOf(found []rabbitmq.Entry) (string, bool) {
	switch e := found[0]; {
	case e.Terms && strings.Contains(e.Value, "json_fmt"):
		return "json", true
	case e.Terms && e.Value != "json", e.Value == "plaintext":
		return "text", true
	default:
		return e.Value, true
	}
}

// logFile returns the log file, or "" for standard error, which is where containers log.
func logFile(found []rabbitmq.Entry) (string, bool) {
	file := valueOf(found, "log.file")
	if file == "" || file == "-" || strings.EqualFold(file, "false") || valueOf(found, "log.console") == "true" {
		return "", true
	}
	if !filepath.IsAbs(file) {
		dir := valueOf(found, "log.dir")
		if dir == "" {
			dir = "/var/log/rabbitmq"
		}
		file = filepath.Join(dir, file)
	}
	return file, true
}

// partitionHandling accepts the strategies that amqpd supports. Others leave the setting unchanged.
func partitionHandling(found []rabbitmq.Entry) (string, bool) {
	_, lacks := found[0].NotHere()
	return found[0].Value, !lacks
}

// fullName appends the host to a node name that has none, as RabbitMQ does.
func fullName(text string) string {
	if strings.Contains(text, "@") {
		return text
	}
	return text + "@<hostname>"
}

// ownSubdir returns amqpd's own data directory inside RabbitMQ's.
func ownSubdir(dir string) string { return filepath.Join(dir, "amqpd") }

// placeOf names an entry in an error message: a variable by its name, and a file entry by key and
// file.
func (env environment) placeOf(e rabbitmq.Entry) string {
	if env[e.Place] == e.Value {
		return e.Place
	}
	return e.Key + " in " + e.Place
}
