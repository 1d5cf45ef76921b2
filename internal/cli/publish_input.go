package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// maxBody is the largest body that a broker can be set to accept, in bytes. The limit keeps an input without line breaks from
// filling the memory.
const maxBody = 512 << 20

var errTooLarge = errors.New("it is larger than 512 MiB, which no broker accepts")

// outgoing is a message to publish.
type outgoing struct {
	amqp.Publishing
	key string
}

func persistent(body []byte) outgoing {
	return outgoing{Publishing: amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}}
}

// messageReader returns the next message of the input, or io.EOF at its end. A body is valid until the next call.
type messageReader func() (outgoing, error)

// openInput returns the argument, the file or standard input, and a function that closes it.
func (o *publishOptions) openInput(c *call, args []string) (input io.Reader, closeInput func(), err error) {
	switch {
	case len(args) == 2:
		return strings.NewReader(args[1]), func() {}, nil
	case !o.flags.Changed("file") || o.file == "-":
		return c.in, func() {}, nil
	}
	file, err := os.Open(o.file)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the file %q: %w", o.file, errors.Unwrap(err))
	}
	return file, func() { _ = file.Close() }, nil
}

// readerOf divides the input into messages.
func (o *publishOptions) readerOf(input io.Reader, isJSON bool, args []string) messageReader {
	switch {
	case isJSON:
		return readJSON(input)
	case len(args) == 2 || o.flags.Changed("file"):
		return readWhole(input)
	}
	return readLines(input)
}

// readWhole returns all of the input as one message.
func readWhole(input io.Reader) messageReader {
	done := false
	return func() (outgoing, error) {
		if done {
			return outgoing{}, io.EOF
		}
		done = true
		body, err := io.ReadAll(io.LimitReader(input, maxBody+1))
		if len(body) > maxBody {
			err = errTooLarge
		}
		if err != nil {
			return outgoing{}, fmt.Errorf("cannot read the input: %w", err)
		}
		return persistent(body), nil
	}
}

// readLines returns each line as a message, without its LF or CRLF. Unlike bufio.Scanner, it does not take the text before
// a failed read for a last line.
func readLines(input io.Reader) messageReader {
	lines := bufio.NewReaderSize(input, 64<<10)
	var line []byte
	number, ended := 0, false
	return func() (outgoing, error) {
		if ended { // a terminal would wait for a second Ctrl-D
			return outgoing{}, io.EOF
		}
		number++
		line = line[:0]
		err := bufio.ErrBufferFull
		for errors.Is(err, bufio.ErrBufferFull) {
			var part []byte
			part, err = lines.ReadSlice('\n')
			line = append(line, part...)
			if len(line) > maxBody {
				err = errTooLarge
			}
		}
		ended = errors.Is(err, io.EOF)
		switch {
		case err == nil:
			return persistent(bytes.TrimSuffix(line[:len(line)-1], []byte("\r"))), nil
		case !ended:
			return outgoing{}, fmt.Errorf("cannot read line %d: %w", number, err)
		case len(line) == 0:
			return outgoing{}, io.EOF
		}
		return persistent(line), nil
	}
}

// readJSON returns each JSON object of the input as a message. An object may span lines.
func readJSON(input io.Reader) messageReader {
	limited := &io.LimitedReader{R: input}
	decoder := newStrictDecoder(limited)
	number := 0
	return func() (m outgoing, err error) {
		number++
		limited.N = 2 * maxBody // leaves room for base64
		m, err = decodeMessage(decoder)
		switch {
		case limited.N == 0:
			err = errTooLarge
		case errors.Is(err, io.EOF):
			return m, io.EOF
		}
		if err != nil {
			return m, fmt.Errorf("cannot read message %d: %w; --json reads only what amqpd consume --json prints. "+
				"To send a JSON file as the body of one message, use --file without --json", number, err)
		}
		return m, nil
	}
}
