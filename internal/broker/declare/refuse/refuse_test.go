package refuse

import (
	"errors"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

func TestDefinitions(t *testing.T) {
	for _, row := range []struct {
		cause error
		kind  string
		code  int
	}{
		{meta.ErrNotFound, "queue", 404},
		{meta.ErrNotFound, "vhost", 320},
		{meta.ErrReserved, "exchange", 403},
		{meta.ErrLimit, "queue", 406},
	} {
		err := Definitions(amqp.MethodQueueDeclare, &meta.Error{Err: row.cause, Kind: row.kind, Name: "n"})
		if e, is := errors.AsType[*amqp.Error](err); !is || int(e.Code) != row.code {
			t.Errorf("%s, %v: got %v, want %d", row.kind, row.cause, err, row.code)
		}
	}
}
