package meta

import (
	"errors"
	"fmt"
	"reflect"
)

// Command is a requested change to the state. It is a value, not a pointer, of one of this package's
// command types.
type Command interface {
	// apply applies the command to t. If it returns an error, it has changed nothing.
	apply(t *txn) error

	// code encodes the receiver's fields, or decodes them into a copy of the receiver. It returns the
	// copy.
	code(c *coder) Command

	// describe describes the command for the audit log, without secrets.
	describe() Description
}

// commandVersion is the first byte of every encoded command. The second is the command's index in the
// table below; indexes are never changed or reused.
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
	27: nil, // no release has stored a command with this number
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
	45: SuspendNode{},
	46: ExpireNode{},
	47: RestartCluster{},
	48: ProtectVhost{},
	49: LoseReplicas{},
	50: RecoverStream{},
	51: BindLongKey{},
	52: AssignLinks{},
	53: ReleaseLinks{},
	54: FinishLink{},
	55: AddDelayQueues{},
	56: SetZone{},
	57: RegisterOutdated{},
	58: LeaveNode{},
	59: EndQueues{},
	60: LeaveKeepingMin{},
	61: MirrorQueues{},
	62: PauseShovel{},
	63: Expect{},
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

// Encode returns the encoding of c, which Decode reads.
func Encode(c Command) []byte {
	k := &coder{buf: make([]byte, 0, 128)}
	k.buf = append(k.buf, commandVersion)
	k.command(&c)
	return k.buf
}

// Decode decodes the output of Encode. The command shares no memory with b. Errors wrap ErrDecode.
func Decode(b []byte) (Command, error) {
	k := &coder{buf: b, reading: true}
	var version byte
	k.uint8(&version)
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
	kind := commandKinds[reflect.TypeOf(*command)]
	if kind == 0 && !c.reading {
		panic(fmt.Sprintf("BUG: meta: %T is not a command", *command))
	}
	c.uint8(&kind)
	if int(kind) >= len(commands) || commands[kind] == nil {
		c.fail(fmt.Sprintf("command of kind %d", kind))
		return
	}
	if c.reading {
		*command = commands[kind]
	}
	*command = (*command).code(c)
}

// Batch applies commands in order, atomically. Its Result combines theirs; QueueID and Created come
// from the last command. It stops at the first error, which it returns as a *[BatchError]. A nested
// batch fails with ErrInvalid.
type Batch struct{ Commands []Command }

// Merge is a Batch that adds definitions the way RabbitMQ's import does. It skips existing queues and
// exchanges, even if they differ, and bindings with a missing end. Result.Passed lists the skipped
// commands.
type Merge struct{ Commands []Command }

// BatchError says which command of a batch was refused, and why.
type BatchError struct {
	Index int // index in Batch.Commands
	Err   error
}

// Error identifies the command by its index.
func (e *BatchError) Error() string {
	return fmt.Sprintf("command %d of the batch: %v", e.Index, e.Err)
}

// Unwrap returns the underlying error.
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

func (c Merge) apply(t *txn) error { return t.all(c.Commands, importSkips) }

// all applies commands until one fails with an error that maySkip does not accept.
func (t *txn) all(commands []Command, maySkip func(Command, error) bool) error {
	for i, c := range commands {
		err, before, repeats := errNested, t.result.effects(), t.next.repeats(c)
		if !nested(c) {
			t.result.Created, t.result.QueueID = false, 0
			err = c.apply(t)
		}
		if repeats || t.result.effects() == before {
			t.result.Unchanged = append(t.result.Unchanged, i)
		}
		switch {
		case err == nil:
		case maySkip(c, err):
			t.result.Passed = append(t.result.Passed, i)
		default:
			return &BatchError{Index: i, Err: err}
		}
	}
	return nil
}

// importSkips reports whether an import of definitions ignores err.
func importSkips(c Command, err error) bool {
	switch c.(type) {
	case PutQueue, PutExchange:
		return errors.Is(err, ErrExists)
	case Bind, BindLongKey:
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
