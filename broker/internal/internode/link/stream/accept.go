package stream

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// Acceptor runs a member's end of its streams, of which at most one is current. Set the exported
// fields before the first call. It is safe for concurrent use.
type Acceptor struct {
	// Silence is how long a stream lasts without hearing from the leader. It must be positive.
	Silence time.Duration
	// Accept returns a new stream for an ID that is higher than that of every stream accepted before,
	// or nil to refuse it. It must not block or call the Acceptor. If it returns a stream, the
	// previous one ends with ErrGone.
	Accept func(ID) *Stream
	// Ended is called once for each accepted stream, with the errors of [Stream.Dial]. It is called
	// after the stream's last Handler call, and returns before the next stream's first one.
	Ended func(*Stream, error)

	wg sync.WaitGroup // the calls of Serve and the running streams

	mu       sync.Mutex // guards the fields below
	closed   bool
	greeting map[net.Conn]struct{} // connections whose greeting has not arrived
	current  *Stream               // the latest accepted stream, which may have ended
	finished chan struct{}         // closed when Ended has returned for current
}

// Serve handles one inbound connection, and closes it before it returns.
func (a *Acceptor) Serve(raw net.Conn) {
	if !a.enter(raw) {
		_ = raw.Close()
		return
	}
	defer a.wg.Done()
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	hello, err := readGreeting(raw)
	a.mu.Lock()
	delete(a.greeting, raw)
	a.mu.Unlock()
	if err != nil {
		return
	}
	_ = raw.SetReadDeadline(time.Time{})
	answer := greeting{version: version, intent: intentRefuse, id: hello.id, attempt: hello.attempt}
	s := a.streamFor(hello)
	if s == nil {
		_ = answer.write(raw)
		return
	}
	c := &connection{Conn: raw, dropped: make(chan struct{})}
	if answer.received, err = s.attach(c, hello); err != nil {
		if errors.Is(err, errProtocol) {
			s.end(err)
		}
		_ = answer.write(raw)
		return
	}
	answer.intent = intentAccept
	if answer.write(raw) != nil {
		s.drop(c)
		return
	}
	s.allowWrites(c)
	<-c.dropped
}

// enter registers a call of Serve. It returns false after Close.
func (a *Acceptor) enter(c net.Conn) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return false
	}
	if a.greeting == nil {
		a.greeting = map[net.Conn]struct{}{}
	}
	a.greeting[c] = struct{}{}
	a.wg.Add(1)
	return true
}

// streamFor returns the stream that hello continues or opens, or nil to refuse it.
func (a *Acceptor) streamFor(hello greeting) *Stream {
	a.mu.Lock()
	defer a.mu.Unlock()
	previous := a.current
	switch {
	case a.closed || hello.version != version || hello.intent != intentOpen && hello.intent != intentContinue:
		return nil
	case previous != nil && hello.id == previous.id:
		return previous
	case hello.intent == intentContinue, previous != nil && hello.id.Compare(previous.id) < 0:
		return nil
	}
	s := a.Accept(hello.id)
	if s == nil {
		return nil
	}
	if previous != nil {
		previous.end(fmt.Errorf("%w: a newer stream replaced it", ErrGone))
	}
	start, finished := a.finished, make(chan struct{})
	a.current, a.finished = s, finished
	a.wg.Go(func() {
		defer close(finished)
		err := s.run(a.Silence, start)
		if a.Ended != nil {
			a.Ended(s, err)
		}
	})
	return s
}

// Close ends the current stream and refuses later connections. It waits for all goroutines, so it
// must not be called from Ended or a Handler.
func (a *Acceptor) Close() {
	a.mu.Lock()
	a.closed = true
	for c := range a.greeting {
		_ = c.Close()
	}
	if a.current != nil {
		a.current.Close()
	}
	a.mu.Unlock()
	a.wg.Wait()
}
