package fairshare

import (
	"context"
	"errors"
	"io"
	"net"
	"time"
)

// ErrEvicted is the result of a transfer whose slot went to another client.
var ErrEvicted = errors.New("the client was too slow while other requests were waiting")

// Transfer runs f, which reads from the client or writes to it. It returns 0 and ErrEvicted if the
// slot has been evicted.
func (slot *Slot) Transfer(f func() (int, error)) (n int, err error) {
	slot.update(func(*Slots) { slot.transfers, slot.blocked = slot.transfers+1, time.Now() })
	n, err = f()
	slot.update(func(*Slots) {
		slot.transfers--
		if slot.evicted {
			n, err = 0, ErrEvicted
		}
	})
	return n, err
}

// Body returns a request body that reads through Transfer. An evicted request therefore never has a
// complete body.
func (slot *Slot) Body(r io.ReadCloser) io.ReadCloser { return body{r, slot} }

type body struct {
	io.ReadCloser
	slot *Slot
}

func (b body) Read(p []byte) (int, error) {
	return b.slot.Transfer(func() (int, error) { return b.ReadCloser.Read(p) })
}

// HostOf returns the host of an address such as http.Request.RemoteAddr.
func HostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

type connectionKey struct{}

// WithConnection returns a context that carries the slot of an HTTP connection.
func WithConnection(ctx context.Context, slot *Slot) context.Context {
	return context.WithValue(ctx, connectionKey{}, slot)
}

// Connection returns the slot that WithConnection stored, or nil.
func Connection(ctx context.Context) *Slot {
	slot, _ := ctx.Value(connectionKey{}).(*Slot)
	return slot
}
