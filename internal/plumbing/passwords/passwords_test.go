package passwords

import (
	"reflect"
	"testing"
)

func TestHide(t *testing.T) {
	got := Hide(map[string]any{
		"src-uri":  []any{"amqp://app:p@ss word@a/v", "amqp://b:5672", "amqp://me@corp:pw@c"},
		"dest-uri": "amqps://d?password=key&verify=verify_peer",
		"login":    map[string]any{"client_secret": "s", "user": "app", "tries": 3},
	})
	want := map[string]any{
		"src-uri":  []any{"amqp://app:********@a/v", "amqp://b:5672", "amqp://me@corp:********@c"},
		"dest-uri": "amqps://d?password=********&verify=verify_peer",
		"login":    map[string]any{"client_secret": "********", "user": "app", "tries": 3},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
}
