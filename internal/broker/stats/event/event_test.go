package event

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

func TestOfChange(t *testing.T) {
	state := meta.New()
	for _, step := range []struct {
		command meta.Command
		want    []string
	}{
		{meta.PutUser{User: meta.User{Name: "u", HashingAlgorithm: meta.HashSHA256}}, []string{"user.created", "user.tags.set"}},
		{meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: "p", Value: []byte(`"secret"`)}}, []string{"parameter.set"}},
		{meta.DeleteUser{Name: "u"}, []string{"user.deleted"}},
	} {
		before := state.View()
		result, err := state.Apply(step.command)
		if err != nil {
			t.Fatal(err)
		}
		var keys []string
		OfChange(step.command, before, &result, func(key string, f ...any) {
			keys = append(keys, key)
			header := amqp.AppendHeaderPayload(nil, 0, new(Facts(f).Properties("", time.Unix(1, 0))))
			if bytes.Contains(header, []byte("secret")) || !bytes.Contains(header, []byte(internalUser)) {
				t.Errorf("%s has the header %q", key, header)
			}
		})
		if !slices.Equal(keys, step.want) {
			t.Errorf("%T: got %v, want %v", step.command, keys, step.want)
		}
	}
}
