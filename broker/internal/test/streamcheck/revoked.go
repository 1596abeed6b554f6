package streamcheck

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
)

const meanAccess = time.Second // between a temporary reader's subscription and its revocation

// Users changes users for the temporary readers. Each method returns once its change is confirmed, or
// ctx has ended. They are safe for concurrent use.
type Users interface {
	Grant(ctx context.Context, user, password string) // creates a user who may read everything
	RevokeRead(ctx context.Context, user string)
	Delete(ctx context.Context, user string)
}

// temporaryReader subscribes as one new user after another, each of whom soon loses its access.
type temporaryReader struct {
	*client
	partition int
}

func (r *temporaryReader) run() {
	w, users := r.w, r.w.config.Users
	for i := 0; w.producing.Err() == nil; i++ {
		r.user = fmt.Sprint(r.name, "-user", i)
		users.Grant(w.running, r.user, w.config.Password)
		for !r.attempt(true, r.serve) && w.producing.Err() == nil && !r.revoked {
			pause(w.producing, retryDelay)
		}
		users.Delete(w.running, r.user)
		r.revoked = false
	}
}

func (r *temporaryReader) serve(c *conn) (bool, error) {
	w := r.w
	if err := c.Subscribe(uint8(r.partition), streams[r.partition], streamtest.Next, 1000); err != nil {
		return false, err
	}
	pause(w.producing, time.Duration(r.rand.Int64N(2*int64(meanAccess))))
	if r.revoked = true; r.rand.IntN(2) == 0 {
		w.config.Users.RevokeRead(w.running, r.user)
	} else {
		w.config.Users.Delete(w.running, r.user)
	}
	ended := time.Now()
	w.config.History.Note("%s has lost its access", c.record.Client)
	for timeout := time.After(w.config.Patience); ; {
		select {
		case e, open := <-c.Events:
			if !open || e.Key == frame.MetadataUpdate {
				w.revocations.Add(1)
				return true, nil
			}
			for _, m := range e.Messages {
				if w.ledger.sentAt(string(m)).After(ended) {
					return true, fmt.Errorf("%w: it received %q, which was published after its user had lost access", errWrong, m)
				}
			}
		case <-timeout:
			return true, fmt.Errorf("%w: its subscription has outlived its user's access", errWrong)
		}
	}
}
