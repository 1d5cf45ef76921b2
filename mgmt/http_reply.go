package mgmt

import (
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
)

// gzipFrom is the size in bytes above which a response is compressed (management-api §1).
const gzipFrom = 300

var encoders = sync.Pool{New: func() any { return &encoder{Buf: make([]byte, 0, jsonshape.FlushAt+4<<10)} }}

var gzipWriters = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(io.Discard, gzip.BestSpeed)
	return z
}}

// item responds with one object, filtered by columns= (management-api §4). If no requested column
// exists, the response is [].
func (c *call) item(m jsonshape.Composite) error {
	cols := jsonshape.ParseColumns(c.query("columns"))
	return c.respond(http.StatusOK, func(e *encoder) {
		m.Write(e, cols)
		e.EmptyAsList(0, cols)
	})
}

// noContent responds with 204.
func (c *call) noContent() error {
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

// done responds with 204 if err is nil. Otherwise it returns err, or a plain 404 for a missing object.
func (c *call) done(err error) error {
	switch {
	case err == nil:
		return c.noContent()
	case errors.Is(err, meta.ErrNotFound):
		return notFound()
	}
	return err
}

// created responds to a PUT with 201 for a new object, and with 204 otherwise.
func (c *call) created(isNew bool) error {
	if !isNew {
		return c.noContent()
	}
	c.w.Header().Set("Content-Length", "0")
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

// respond sends the JSON that fill writes. A short response has a Content-Length. A long one is
// streamed buffer by buffer, at the client's pace.
func (c *call) respond(status int, fill func(e *encoder)) error {
	e := encoders.Get().(*encoder)
	out := &sender{c: c, status: status}
	e.Reset(out.more)
	fill(e)
	err := out.finish(e)
	e.Flush = nil
	if cap(e.Buf) <= 4*jsonshape.FlushAt {
		encoders.Put(e)
	}
	return err
}

// sender writes a response to the client.
type sender struct {
	c          *call
	status     int
	began      bool
	gzipWriter *gzip.Writer // nil if the response is not compressed
	failed     error        // the client is gone; the rest is discarded
}

// more sends a full buffer of an unfinished response. Such a long response is costly, so each further buffer needs a turn.
func (o *sender) more(e *encoder) {
	o.c.endTurn()
	defer o.c.resumeTurn()
	if !o.began {
		o.begin(o.acceptsGzip())
	}
	o.write(e.Buf)
	e.Buf = e.Buf[:0]
}

// acceptsGzip reports whether the client accepts gzip.
func (o *sender) acceptsGzip() bool {
	offers := o.c.r.Header
	return offers.Get("Accept-Encoding") != "" && accepts(offers.Values("Accept-Encoding"), "gzip")
}

// begin sends the status and headers.
func (o *sender) begin(compress bool) {
	o.began = true
	h := o.c.w.Header()
	if h.Get("Content-Type") == "" {
		h.Set("Content-Type", "application/json")
	}
	if compress {
		h.Set("Content-Encoding", "gzip")
		o.gzipWriter = gzipWriters.Get().(*gzip.Writer)
		o.gzipWriter.Reset(o.c.w)
	}
	o.c.w.WriteHeader(o.status)
}

func (o *sender) write(text []byte) {
	if o.failed != nil || o.c.r.Method == http.MethodHead {
		return
	}
	_ = o.c.control.SetWriteDeadline(time.Now().Add(writeTimeout))
	if o.gzipWriter != nil {
		_, o.failed = o.gzipWriter.Write(text)
	} else {
		_, o.failed = o.c.w.Write(text)
	}
}

// finish sends the rest. A disconnected client is not an error, since there is nobody to report it to.
func (o *sender) finish(e *encoder) error {
	o.c.endTurn()
	if !o.began {
		compress := o.acceptsGzip() && len(e.Buf) > gzipFrom
		if !compress {
			o.c.w.Header().Set("Content-Length", strconv.Itoa(len(e.Buf)))
		}
		o.begin(compress)
	}
	o.write(e.Buf)
	if o.gzipWriter != nil {
		if o.c.r.Method != http.MethodHead && o.failed == nil {
			_ = o.gzipWriter.Close()
		}
		o.gzipWriter.Reset(io.Discard)
		gzipWriters.Put(o.gzipWriter)
	}
	return nil
}

// respondStream responds with the JSON that write produces. An error before the first byte is sent
// becomes the response. A later error aborts the connection, so that a truncated response is not
// mistaken for a complete one.
func (c *call) respondStream(write func(io.Writer) error) error {
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	out := &sender{c: c, status: http.StatusOK}
	e.Buf = e.Buf[:0]
	w := &streamWriter{e, out}
	if err := write(w); err != nil {
		if !out.began {
			return err
		}
		panic(http.ErrAbortHandler)
	}
	return out.finish(e)
}

// streamWriter collects writes into buffers for a sender.
type streamWriter struct {
	e   *encoder
	out *sender
}

// Write implements io.Writer. It fails once the client is gone.
func (w *streamWriter) Write(p []byte) (int, error) {
	w.e.Buf = append(w.e.Buf, p...)
	if len(w.e.Buf) >= jsonshape.FlushAt {
		w.out.more(w.e)
	}
	return len(p), w.out.failed
}
