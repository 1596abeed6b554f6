package stream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster"
)

const (
	// handshakeTimeout bounds one dial together with its handshake.
	handshakeTimeout = 3 * time.Second
	// The pause between two dials doubles from minBackoff to maxBackoff.
	minBackoff = 5 * time.Millisecond
	maxBackoff = 250 * time.Millisecond

	// wsaConnRefused is what Winsock returns instead of ECONNREFUSED.
	wsaConnRefused = syscall.Errno(10061)
)

// Dial runs the leader's end of the stream. It connects and reconnects with dial, and returns when
// the stream has ended and no Handler call is running. Call it at most once.
//
// The error is ErrGone, ErrSilent once nothing has arrived for silence, ErrClosed, ErrTooLarge, the
// Handler's error, ctx's error, or a protocol violation.
func (s *Stream) Dial(ctx context.Context, dial func(context.Context) (net.Conn, error), silence time.Duration) error {
	defer context.AfterFunc(ctx, func() { s.end(ctx.Err()) })()
	dialing, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { s.keepConnected(dialing, dial) })
	wg.Go(func() { <-s.done; cancel() })
	defer wg.Wait()
	return s.run(silence, nil)
}

// keepConnected gives the stream one connection after another, until ctx or the stream ends.
func (s *Stream) keepConnected(ctx context.Context, dial func(context.Context) (net.Conn, error)) {
	hello := greeting{version: version, intent: intentOpen, id: s.id}
	backoff, wasRefused := minBackoff, false
	for ctx.Err() == nil {
		hello.attempt++
		c, err := s.connect(ctx, dial, hello)
		refused := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaConnRefused)
		var rejected *cluster.RefusedError
		switch {
		case err == nil:
			hello.intent = intentContinue
			began := time.Now()
			<-c.dropped
			_ = c.Close()
			if time.Since(began) > maxBackoff {
				backoff = 0
			}
		case refused && wasRefused, errors.As(err, &rejected):
			s.end(fmt.Errorf("%w: %w", ErrGone, err))
			return
		case errors.Is(err, ErrGone), errors.Is(err, errProtocol):
			s.end(err)
			return
		case refused:
			backoff = minBackoff
		}
		wasRefused = refused
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
		}
		backoff = min(max(2*backoff, minBackoff), maxBackoff)
	}
}

// connect dials once, performs the handshake and attaches the connection.
func (s *Stream) connect(ctx context.Context, dial func(context.Context) (net.Conn, error), hello greeting) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	hello.received = s.received // constant while the stream has no connection
	s.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	answer, err := greet(raw, hello)
	if !stop() {
		return nil, ctx.Err()
	}
	c := &connection{Conn: raw, dialed: true, dropped: make(chan struct{})}
	if err == nil {
		_, err = s.attach(c, answer)
	}
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	return c, nil
}

// greet sends hello and returns the answer if the peer accepts.
func greet(c net.Conn, hello greeting) (greeting, error) {
	if err := hello.write(c); err != nil {
		return greeting{}, err
	}
	answer, err := readGreeting(c)
	switch {
	case err != nil:
	case answer.version != version:
		err = fmt.Errorf("%w: it uses stream version %d, and this node version %d", ErrGone, answer.version, version)
	case answer.intent == intentRefuse:
		err = fmt.Errorf("%w: it refused the handshake", ErrGone)
	case answer.intent != intentAccept || answer.id != hello.id || answer.attempt != hello.attempt:
		err = fmt.Errorf("%w: the answer does not match the handshake", errProtocol)
	}
	return answer, err
}
