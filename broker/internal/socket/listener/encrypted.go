package listener

import (
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// encrypted reads and writes a connection whose TLS handshake has completed.
type encrypted struct {
	tls     *tls.Conn
	records *records
	socket  net.Conn
	info    netio.TLSInfo

	writing sync.Mutex // held from encrypting records until they are sent
	broken  error      // set once a record may have been cut short; guarded by writing
}

// read waits for one record, and adds the records that have been received with it. The front ends
// submit one batch of work per read.
func (e *encrypted) read(b []byte) (int, error) {
	n, err := e.readRecord(b)
	if n == 0 {
		return 0, err
	}
	e.records.dontWait = true
	for err == nil && n < len(b) {
		var more int
		more, err = e.readRecord(b[n:])
		n += more
	}
	e.records.dontWait = false
	return n, nil // crypto/tls repeats a permanent error in the next call
}

func (e *encrypted) readRecord(b []byte) (int, error) {
	n, err := e.tls.Read(b)
	if n > 0 {
		e.records.withoutData = 0
	}
	return n, err
}

func (e *encrypted) write(b []byte) (n int, err error) {
	e.writing.Lock()
	defer e.writing.Unlock()
	for e.broken == nil && n < len(b) {
		batch := b[n:min(len(b), n+batchSize)]
		if _, err := e.tls.Write(batch); err != nil {
			return n, err
		}
		if e.broken = e.records.flush(e.socket.Write); e.broken == nil {
			n += len(batch)
		}
	}
	return n, e.broken
}

// closeWrite sends the close_notify alert and shuts down the sending side of the socket. It waits
// at most lingerTimeout for space in the socket.
func (e *encrypted) closeWrite() error {
	_ = e.socket.SetWriteDeadline(time.Now().Add(lingerTimeout))
	e.writing.Lock()
	defer e.writing.Unlock()
	if e.broken == nil {
		_ = e.tls.CloseWrite()
		e.broken = e.records.flush(e.socket.Write)
	}
	if half, ok := e.socket.(netio.HalfCloser); ok {
		return half.CloseWrite()
	}
	return e.broken
}

// notifyClose sends the close_notify alert if that is possible without waiting.
func (e *encrypted) notifyClose() {
	if !e.writing.TryLock() {
		return
	}
	defer e.writing.Unlock()
	if e.broken == nil {
		_ = e.tls.CloseWrite()
		_ = e.records.flush(func(b []byte) (int, error) { return writeWithoutWaiting(e.socket, b) })
		e.broken = net.ErrClosed
	}
}
