package main

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"amqpd/cluster/meta"
	"amqpd/memory"
	"amqpd/rabbitmq"
)

// rabbitKeys says which keys of RabbitMQ's configuration fill a setting.
type rabbitKeys struct {
	keys string // patterns as rabbitmq.Match takes them, separated by blanks
	// text makes the setting's text of the entries that are there, in the order of keys;
	// false: they leave it as it is. nil takes the first value.
	text func(found []rabbitmq.Entry) (string, bool)
}

// find gives the text that c has for the setting, and the entry that it comes from.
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

// each takes the first value, changed by f.
func each(f func(string) string) func([]rabbitmq.Entry) (string, bool) {
	return func(found []rabbitmq.Entry) (string, bool) { return f(found[0].Value), true }
}

// valueOf is the value of the first entry whose key ends so, "" without one.
func valueOf(found []rabbitmq.Entry, end string) string {
	for _, e := range found {
		if strings.HasSuffix(e.Key, end) {
			return e.Value
		}
	}
	return ""
}

// listeners takes ports and addresses. The word none is none at all.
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

// address joins a host, "" for every interface, to a port, which may have one already.
func address(host, port string) string {
	if colon := strings.LastIndexByte(port, ':'); colon >= 0 { // ::1:5672 is one, too
		host, port = port[:colon], port[colon+1:]
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), port)
}

// webAddress takes port and ip below one beginning of a key, or the word none.
func webAddress(port string) func([]rabbitmq.Entry) (string, bool) {
	return func(found []rabbitmq.Entry) (string, bool) {
		if found[0].Value == "none" {
			return "", true
		}
		return address(valueOf(found, ".ip"), firstOf(valueOf(found, ".port"), port)), true
	}
}

// webKeys are where RabbitMQ's management listens, in its later and earlier form.
const webKeys = "management.tcp.port management.tcp.ip management.listener.port management.listener.ip management.listener.ssl " +
	"management.ssl.port management.ssl.ip management.ssl.certfile"

// web takes what listens there with TLS, or what does without it. As in RabbitMQ the one
// with TLS alone leaves no other.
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

// chosen lists the last parts of the keys that are not switched off, and the names that
// stand behind a key without such a part; none where there are none.
func chosen(found []rabbitmq.Entry) (string, bool) {
	var names []string
	for _, e := range found {
		_, name, single := strings.Cut(e.Key, ".")
		switch {
		case !single && e.Value != "none":
			names = append(names, e.Value)
		case single && !slices.Contains([]string{"false", "no", "off", "0"}, strings.ToLower(e.Value)):
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return "none", true
	}
	return strings.Join(names, ","), true
}

// milliseconds is a time; RabbitMQ has words for none, and people write a century.
func milliseconds(text string) string {
	if ms, err := strconv.ParseFloat(text, 64); text == "undefined" || text == "infinity" || err == nil && ms > 3e10 {
		return "0"
	}
	return text + "ms"
}

// longest is a time to wait, of which there has to be one here.
func longest(text string) string {
	if text == "infinity" {
		return "1h"
	}
	return text + "ms"
}

// amount writes out what RabbitMQ means by k, M and G alone, by Mi and Gi as Kubernetes
// has them, and by a share in percent.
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

// memoryLimitOf is a size or a share of the memory. More than all of it is all of it here.
func memoryLimitOf(found []rabbitmq.Entry) (string, bool) {
	if share, err := strconv.ParseFloat(found[0].Value, 64); err == nil && share > 1 && strings.HasSuffix(found[0].Key, ".relative") {
		return "1", true
	}
	return amount(found[0].Value), true
}

// hashing is how new passwords are kept. With MD5 only imported ones are.
func hashing(text string) string {
	if text == meta.HashMD5 {
		return meta.HashSHA256
	}
	return text
}

// unlimited turns a 0, RabbitMQ's no limit, into the highest value that there is.
func unlimited(most string) func(string) string {
	return func(text string) string {
		if text == "0" {
			return most
		}
		return text
	}
}

// diskSpace is a size, or one that goes by the memory of the machine.
func diskSpace(found []rabbitmq.Entry) (string, bool) {
	if share, err := strconv.ParseFloat(found[0].Value, 64); err == nil && strings.HasSuffix(found[0].Key, ".relative") {
		return strconv.FormatUint(uint64(share*float64(memory.Total())), 10), true
	}
	return amount(found[0].Value), true
}

// levels are RabbitMQ's words for how important a line is.
var levels = map[string]string{
	"notice": "info", "warning": "warn", "critical": "error", "alert": "error", "emergency": "error", "none": "error",
}

func level(text string) string {
	if ours, is := levels[text]; is {
		return ours
	}
	return text
}

// logFormatOf is the form of a line. In Erlang terms it is a module with its options.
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

// logFile is where lines go. A container's log is read from its standard error.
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

// partitionHandling takes what there is here; anything else of RabbitMQ's leaves the setting as it is.
func partitionHandling(found []rabbitmq.Entry) (string, bool) {
	_, lacks := found[0].NotHere()
	return found[0].Value, !lacks
}

// fullName completes a name without a host, as RabbitMQ does.
func fullName(text string) string {
	if strings.Contains(text, "@") {
		return text
	}
	return text + "@<hostname>"
}

// below keeps a node's data in a folder of its own, beside what RabbitMQ left there.
func below(dir string) string { return filepath.Join(dir, "amqpd") }

// placeOf names an entry in an error. A variable has one value, a file many.
func placeOf(e rabbitmq.Entry) string {
	if os.Getenv(e.Place) == e.Value {
		return e.Place
	}
	return e.Key + " in " + e.Place
}
