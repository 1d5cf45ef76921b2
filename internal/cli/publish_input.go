package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api/messagejson"

	"amqpd/internal/plumbing/textfile"
)

// maxBody is the largest body that a broker can be set to accept, in bytes. The limit keeps an input without line breaks from
// filling the memory.
const maxBody = 512 << 20

// maxJSON is the same limit for a message in JSON. It leaves room for base64.
const maxJSON = maxBody * 3 / 2

// pieceSize is the size of the pieces in which a long input is collected, in bytes. One growing slice would take four times
// the memory of its content before a limit is reached.
const pieceSize = 64 << 10

var errTooLarge = errors.New("it is larger than 512 MiB, which no broker accepts")

// errOnlyCR is for input that may be the lines of an old Mac file, or one message of a format such as HL7.
var errOnlyCR = errors.New(`the input has only CR between its lines; convert it with tr '\r' '\n', or use --file to send it as one message`)

// outgoing is a message to publish.
type outgoing = messagejson.Message

func persistent(body []byte) outgoing {
	return outgoing{Properties: amqp.PropertyList{DeliveryMode: messagejson.Persistent}, Body: body}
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
		return readJSON(textfile.NewReader(input))
	case len(args) == 2 || o.flags.Changed("file"):
		return readWhole(input)
	}
	return readLines(textfile.NewReader(input))
}

// readWhole returns all of the input as one message.
func readWhole(input io.Reader) messageReader {
	done := false
	return func() (outgoing, error) {
		if done {
			return outgoing{}, io.EOF
		}
		done = true
		body, err := readAll(input)
		if err != nil {
			return outgoing{}, fmt.Errorf("cannot read the input: %w", err)
		}
		return persistent(body), nil
	}
}

// readAll reads up to maxBody bytes.
func readAll(input io.Reader) ([]byte, error) {
	var pieces [][]byte
	for size := 0; ; {
		var piece bytes.Buffer
		piece.Grow(pieceSize)
		n, err := io.CopyN(&piece, input, pieceSize-bytes.MinRead) // the buffer grows when less than MinRead is free
		pieces = append(pieces, piece.Bytes())
		size += int(n)
		switch {
		case size > maxBody:
			return nil, errTooLarge
		case errors.Is(err, io.EOF):
			return bytes.Join(pieces, nil), nil
		case err != nil:
			return nil, err
		}
	}
}

// readLine is like ReadSlice, but for a line of up to limit bytes.
func readLine(lines *bufio.Reader, limit int) ([]byte, error) {
	var pieces [][]byte
	for {
		piece, err := lines.ReadSlice('\n')
		limit -= len(piece)
		switch {
		case limit < 0:
			return nil, errTooLarge
		case errors.Is(err, bufio.ErrBufferFull):
			pieces = append(pieces, bytes.Clone(piece))
		case pieces == nil:
			return piece, err
		default:
			return bytes.Join(append(pieces, piece), nil), err
		}
	}
}

// readLines returns each line as a message, without its LF or CRLF. Unlike bufio.Scanner, it does not take the text before
// a failed read for a last line.
func readLines(input io.Reader) messageReader {
	lines := bufio.NewReaderSize(input, pieceSize)
	number, ended := 0, false
	return func() (outgoing, error) {
		if ended { // a terminal would wait for a second Ctrl-D
			return outgoing{}, io.EOF
		}
		number++
		line, err := readLine(lines, maxBody)
		ended = errors.Is(err, io.EOF)
		switch {
		case err == nil:
			return persistent(bytes.TrimSuffix(line[:len(line)-1], []byte("\r"))), nil
		case !ended:
			return outgoing{}, fmt.Errorf("cannot read line %d: %w", number, err)
		case len(line) == 0:
			return outgoing{}, io.EOF
		case number == 1 && bytes.Contains(line[:len(line)-1], []byte("\r")):
			return outgoing{}, errOnlyCR
		}
		return persistent(line), nil
	}
}

// readJSON returns each JSON object of the input as a message. An object may span lines, and objects may stand in arrays.
func readJSON(input io.Reader) messageReader {
	limited := &jsonLimiter{in: bufio.NewReaderSize(input, pieceSize)}
	objects := jsonObjects{Decoder: messagejson.NewDecoder(limited)}
	number := 0
	return func() (m outgoing, err error) {
		number++
		limited.used = 0
		err = objects.seek()
		if err == nil {
			m, err = messagejson.Read(objects.Decoder)
		}
		switch {
		case err == nil:
			return m, nil
		case errors.Is(err, io.EOF) && !objects.inArray:
			return m, io.EOF
		case errors.Is(err, io.EOF):
			err = errors.New("the input ends within an array")
		}
		return m, fmt.Errorf("cannot read message %d: %w; --json reads only what amqpd consume --json or amqpd queue peek --json prints. "+
			"To send a JSON file as the body of one message, use --file without --json", number, err)
	}
}

// jsonObjects is a decoder that steps into the arrays at the top level of its input.
type jsonObjects struct {
	*json.Decoder
	inArray bool
}

// seek skips the brackets before the next value.
func (d *jsonObjects) seek() error {
	for {
		more := d.More()
		atEnd := d.inArray && !more
		atStart := !d.inArray && more && d.nextByte() == '['
		if !atStart && !atEnd {
			return nil
		}
		if _, err := d.Token(); err != nil {
			return messagejson.Explain(err)
		}
		d.inArray = atStart
	}
}

// nextByte returns the first byte of the value that More has found.
func (d *jsonObjects) nextByte() byte {
	buffered, b := d.Buffered(), []byte{' '}
	for bytes.ContainsAny(b, " \t\r\n") {
		if _, err := buffered.Read(b); err != nil {
			return 0
		}
	}
	return b[0]
}

// jsonLimiter refuses a message of over maxJSON bytes. The decoder doubles its buffer, so the rest of a long line is collected
// here first. An endless line is then refused before the decoder has taken gigabytes.
type jsonLimiter struct {
	in   *bufio.Reader
	used int    // bytes that were read for the current message
	line []byte // collected, and not yet returned
	err  error  // ends the input behind line
}

// Read implements io.Reader.
func (r *jsonLimiter) Read(b []byte) (n int, err error) {
	const long = 1 << 20
	if len(r.line) == 0 && r.err == nil && r.used > long {
		r.line, r.err = readLine(r.in, maxJSON-r.used)
	}
	switch {
	case len(r.line) > 0:
		n = copy(b, r.line)
		r.line = r.line[n:]
	case r.err != nil:
		err = r.err
	default:
		n, r.err = r.in.Read(b)
		err = r.err
	}
	r.used += n
	return n, err
}
