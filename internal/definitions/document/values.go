package document

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Text returns a value that is a string, or else "".
func Text(value any) string {
	s, _ := value.(string)
	return s
}

// TableOf returns a value that is a table, and never nil. RabbitMQ writes an empty table as [].
func TableOf(value any) Table {
	t, _ := value.(Table)
	if t == nil {
		return Table{}
	}
	return t
}

// IsReserved reports whether only a broker can give a queue or an exchange this name.
func IsReserved(name string) bool { return name == "" || strings.HasPrefix(name, "amq.") }

// Tags returns a list of tags in sorted order. Up to RabbitMQ 3.8 the list is one string with commas.
func Tags(value any) []string {
	tags := strings.FieldsFunc(Text(value), func(r rune) bool { return r == ',' || r == ' ' })
	list, _ := value.([]any)
	for _, tag := range list {
		tags = append(tags, fmt.Sprint(tag))
	}
	slices.Sort(tags)
	return tags
}

// QueueType returns the type of queue that a value names, or "" for RabbitMQ's way to say that there is none.
func QueueType(value any) string {
	if value == "undefined" {
		return ""
	}
	return Text(value)
}

// PlainArguments returns a copy of a queue's arguments without its type, and without those in which amqpd keeps the queue's state.
func PlainArguments(queue Table) Table {
	arguments := maps.Clone(TableOf(queue["arguments"]))
	maps.DeleteFunc(arguments, func(key string, _ any) bool { return key == "x-queue-type" || strings.HasPrefix(key, "x-amqpd-") })
	return arguments
}
