package meta

import (
	"errors"
	"fmt"
	"reflect"
)

// Command is one wish to change the state: a value (not a pointer) of one of
// the types in the table below. The types are this package's own.
type Command interface {
	// apply changes t. It returns an error before it has changed anything.
	apply(t *txn) error

	// code writes the receiver's fields, or reads them into a copy of the
	// receiver. It returns the copy.
	code(c *coder) Command

	// describe tells the audit log what is wanted, without secrets.
	describe() Description
}

// commandVersion is the first byte of every encoded command, the row of the
// following table the second. A row is never moved or reused.
const commandVersion = 1

var commands = [...]Command{
	1:  PutVhost{},
	2:  DeleteVhost{},
	3:  PutUser{},
	4:  DeleteUser{},
	5:  PutPermission{},
	6:  DeletePermission{},
	7:  PutTopicPermission{},
	8:  DeleteTopicPermission{},
	9:  PutExchange{},
	10: DeleteExchange{},
	11: PutQueue{},
	12: DeleteQueue{},
	13: DeleteTransient{},
	14: Bind{},
	15: Unbind{},
	16: PutPolicy{},
	17: DeletePolicy{},
	18: PutParameter{},
	19: DeleteParameter{},
	20: PutGlobalParameter{},
	21: DeleteGlobalParameter{},
	22: PutVhostLimit{},
	23: DeleteVhostLimit{},
	24: PutUserLimit{},
	25: DeleteUserLimit{},
	26: Batch{},
	27: replaceArguments{},
	28: RegisterNode{},
	29: FenceNode{},
	30: ReplaceNode{},
	31: DrainNode{},
	32: ForgetNode{},
	33: SetInSync{},
	34: MoveLead{},
	35: ForceLead{},
	36: PlaceQueue{},
	37: Merge{},
	38: AdoptQueues{},
	39: SetQueueArguments{},
	40: DeleteQueues{},
	41: SpreadQueues{},
	42: SyncQueue{},
	43: AimQueues{},
	44: RecoverQueues{},
}

var commandKinds = func() map[reflect.Type]byte {
	kinds := make(map[reflect.Type]byte, len(commands))
	for kind, c := range commands {
		if c != nil {
			kinds[reflect.TypeOf(c)] = byte(kind)
		}
	}
	return kinds
}()

// Encode gives the bytes that Decode turns into c again.
func Encode(c Command) []byte {
	k := &coder{buf: make([]byte, 0, 128)}
	k.buf = append(k.buf, commandVersion)
	k.command(&c)
	return k.buf
}

// Decode reads what Encode wrote. The command shares nothing with b. Its error
// is ErrDecode with a reason.
func Decode(b []byte) (Command, error) {
	k := &coder{buf: b, reading: true}
	var version byte
	k.octet(&version)
	if k.err == nil && version != commandVersion {
		k.fail(fmt.Sprintf("command of version %d", version))
	}
	var c Command
	k.command(&c)
	if err := k.end(); err != nil {
		return nil, fmt.Errorf("command: %w", err)
	}
	return c, nil
}

func (c *coder) command(command *Command) {
	if set, is := (*command).(SetQueueArguments); is && set.Arguments != nil {
		*command = replaceArguments{set}
	}
	kind := commandKinds[reflect.TypeOf(*command)]
	if kind == 0 && !c.reading {
		panic(fmt.Sprintf("BUG: meta: %T is no command", *command))
	}
	c.octet(&kind)
	if int(kind) >= len(commands) || commands[kind] == nil {
		c.fail(fmt.Sprintf("command of kind %d", kind))
		return
	}
	if c.reading {
		*command = commands[kind]
	}
	*command = (*command).code(c)
}

// Batch carries out commands one after the other, all or none. Its Result joins
// theirs; QueueID and Created are those of the last command. It stops at the
// first error, which is a *[BatchError]. A batch in a batch is ErrInvalid.
type Batch struct{ Commands []Command }

// Merge is a Batch that adds definitions to those that are there, as RabbitMQ's
// import does: it passes over queues and exchanges that exist, whatever they are
// like, and over bindings between what is missing. Result.Passed lists those.
type Merge struct{ Commands []Command }

// BatchError says which command of a batch was refused, and why.
type BatchError struct {
	Index int // in Batch.Commands
	Err   error
}

// Error names the command by its place.
func (e *BatchError) Error() string {
	return fmt.Sprintf("command %d of the batch: %v", e.Index, e.Err)
}

// Unwrap gives the reason.
func (e *BatchError) Unwrap() error { return e.Err }

var errNested = fmt.Errorf("%w: batch in a batch", ErrInvalid)

func nested(c Command) bool {
	switch c.(type) {
	case Batch, Merge:
		return true
	}
	return false
}

func (c Batch) apply(t *txn) error {
	return t.all(c.Commands, func(Command, error) bool { return false })
}

func (c Merge) apply(t *txn) error { return t.all(c.Commands, passedOver) }

// all carries out commands up to the first error that may not be passed over.
func (t *txn) all(commands []Command, mayPass func(Command, error) bool) error {
	for i, c := range commands {
		err := errNested
		if !nested(c) {
			t.result.Created, t.result.QueueID = false, 0
			err = c.apply(t)
		}
		switch {
		case err == nil:
		case mayPass(c, err):
			t.result.Passed = append(t.result.Passed, i)
		default:
			return &BatchError{Index: i, Err: err}
		}
	}
	return nil
}

// passedOver says whether an import of definitions goes on after an error.
func passedOver(c Command, err error) bool {
	switch c.(type) {
	case PutQueue, PutExchange:
		return errors.Is(err, ErrExists)
	case Bind:
		return errors.Is(err, ErrNotFound) && !isNoVhost(err) || errors.Is(err, ErrReserved)
	}
	return false
}

func isNoVhost(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Kind == "vhost"
}

func (c Batch) code(k *coder) Command { k.commands(&c.Commands); return c }
func (c Merge) code(k *coder) Command { k.commands(&c.Commands); return c }

func (c *coder) commands(list *[]Command) {
	n := c.count(len(*list))
	if c.reading {
		*list = make([]Command, n)
	}
	for i := range *list {
		if c.command(&(*list)[i]); c.err != nil {
			break
		}
		if c.reading && nested((*list)[i]) {
			c.fail("batch in a batch")
		}
	}
}
