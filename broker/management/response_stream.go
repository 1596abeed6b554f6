package management

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

const (
	// streamBuffer is the size in bytes from which a response is sent while it is being built.
	streamBuffer = 256 << 10
	// streamTimeout is the time that a client has to read such a response.
	streamTimeout = 5 * time.Minute
)

// responseStream is the body of a response with status 200. It holds back streamBuffer bytes, so
// that a short response has a Content-Length, and an early failure a status of its own.
type responseStream struct {
	w     http.ResponseWriter
	turn  *listTurn
	held  []byte
	began bool // the status has been sent
}

// Write implements io.Writer. It blocks while the client does not read.
func (s *responseStream) Write(p []byte) (n int, err error) {
	if s.held = append(s.held, p...); len(s.held) >= streamBuffer {
		err = s.flush()
	}
	return len(p), err
}

func (s *responseStream) flush() error {
	if !s.began {
		s.began = true
		// This fails only if the client has disconnected or the server has no deadlines.
		_ = http.NewResponseController(s.w).SetWriteDeadline(time.Now().Add(streamTimeout))
		setJSONHeaders(s.w.Header())
	}
	s.turn.release()
	_, err := s.w.Write(s.held)
	s.held = s.held[:0]
	return err
}

// stream responds with the JSON that write produces, in bounded memory. write must hold no lock
// while it writes. If it fails after the response has begun, the connection is closed without the
// final chunk, so that no client takes a part for the whole.
func (c *call) stream(write func(io.Writer) error) error {
	ctx, cancel := context.WithTimeout(c.r.Context(), streamTimeout)
	defer cancel()
	c.ctx = ctx
	s := responseStream{w: c.w, turn: &c.turn}
	err := write(&s)
	if !s.began {
		if err == nil {
			writeEncoded(c.w, http.StatusOK, s.held)
		}
		return err
	}
	if err != nil || s.flush() != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// streamItems responds with an array of the objects that each passes to its argument.
func (c *call) streamItems(each func(use func(object) error) error) error {
	if w := c.figureWriter; w != nil && w.hasHistories() {
		// Too many samples must be refused before the response begins.
		w.samples = 0
		if err := each(func(object) error { return c.r.Context().Err() }); err != nil {
			return err
		}
		w.samples = 0
	}
	return c.stream(func(w io.Writer) error {
		array := jsontable.NewArrayWriter[object](w)
		if err := each(array.Add); err != nil {
			return err
		}
		return array.Close()
	})
}

// longList is the number of rows from which building a list takes turns.
const longList = 256

// listsPerUser keeps a user's long lists to a quarter of the CPUs, or one, because all clients wait
// while every CPU builds a list.
func listsPerUser() int { return max(runtime.GOMAXPROCS(0)/4, 1) }

// listTurn is one request's claim on a CPU. The methods of the zero value do nothing.
type listTurn struct {
	turns *fairshare.Turns
	user  string
	held  bool
}

func (t *listTurn) take(ctx context.Context) (err error) {
	if t.turns != nil && !t.held {
		if err = ctx.Err(); err == nil {
			err = t.turns.Take(ctx, t.user)
		}
		t.held = err == nil
	}
	return err
}

// release must precede each write to the client, who may not read.
func (t *listTurn) release() {
	if t.held {
		t.turns.Release(t.user)
		t.held = false
	}
}
