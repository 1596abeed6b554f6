package management

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

var errStopping = errors.New("the node is shutting down")

// download responds with a body of any length, whose writing ends when the node shuts down.
func (c *call) download(response *downloadResponse, query options, write func(context.Context, io.Writer) error) error {
	if c.r.Method == http.MethodHead {
		c.w.Header().Set("Allow", get) // net/http would discard a whole backup
		return &httpError{http.StatusMethodNotAllowed, errorBody{"method_not_allowed", "use GET"}}
	}
	if err := query.checkQuery(c.r.URL.RawQuery); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(c.ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		select {
		case <-c.Stopping:
			cancel(errStopping)
		case <-ctx.Done():
		}
	})
	response.w, response.slot = c.w, fairshare.Connection(ctx)
	err := write(ctx, response)
	if err != nil && response.begun {
		panic(http.ErrAbortHandler) // an incomplete response makes any HTTP client report the failure
	}
	return err
}

// downloadResponse begins a successful response at its first write.
type downloadResponse struct {
	contentType string
	name        string        // of the file, or ""
	stall       time.Duration // how long one write may take

	w     http.ResponseWriter
	slot  *fairshare.Slot
	begun bool
}

func (r *downloadResponse) Write(b []byte) (int, error) {
	connection := http.NewResponseController(r.w)
	_ = connection.SetWriteDeadline(time.Now().Add(r.stall)) // if it fails, so does Write
	if !r.begun {
		r.begun = true
		r.slot.Protect()
		r.w.Header().Set("Content-Type", r.contentType)
		if r.name != "" {
			r.w.Header().Set("Content-Disposition", `attachment; filename="`+r.name+`"`)
		}
		r.w.Header().Set("Cache-Control", "no-store")
	}
	n, err := r.w.Write(b)
	if err == nil {
		err = connection.Flush()
	}
	return n, err
}
