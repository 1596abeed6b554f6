package httpapi

import (
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/warrenmq/warren/cluster/connlimit"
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
// the connection that has been idle or in one request the longest, so health probes always get
// through.
func NewServer(handler http.Handler) *http.Server {
	connections := connlimit.New(maxConnections)
	return &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnState: func(c net.Conn, now http.ConnState) {
			connections.Remove(c)
			if now != http.StateClosed && now != http.StateHijacked {
				connections.Add(c)
			}
		},
		ErrorLog: log.New(io.Discard, "", 0), // client errors are not worth logging
	}
}
