package httpapi

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// Limits on the resources that HTTP clients can occupy.
const (
	maxConnections    = 256
	maxHeaderBytes    = 48 << 10 // fits a 32 KiB token
	readHeaderTimeout = 5 * time.Second
	readTimeout       = 10 * time.Second
	writeTimeout      = 20 * time.Second // exceeds barrierTimeout + statusTimeout
	idleTimeout       = 30 * time.Second
)

// NewServer returns an HTTP server that slow or idle clients cannot exhaust. Every phase of a
// request has a timeout, and headers have a size limit. At the connection limit, the server closes
// a connection for each new one, so health probes always get through: first those without a login,
// then those of the user that has the most, and a backup or restore last.
func NewServer(handler http.Handler) *http.Server {
	connections := fairshare.New(maxConnections)
	var open sync.Map // net.Conn to *fairshare.Slot
	return &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			slot := connections.Take(fairshare.Owner{}, func() { _ = c.Close() })
			open.Store(c, slot)
			return fairshare.WithConnection(ctx, slot)
		},
		ConnState: func(c net.Conn, now http.ConnState) {
			value, _ := open.Load(c)
			slot, _ := value.(*fairshare.Slot)
			if now == http.StateClosed || now == http.StateHijacked {
				open.Delete(c)
				slot.Release()
			} else {
				slot.Assign(fairshare.Owner{}) // a login lasts for one request
			}
		},
		ErrorLog: log.New(io.Discard, "", 0), // client errors are not worth logging
	}
}
