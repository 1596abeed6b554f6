package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// link is one network connection to the leader. Its reader and writer goroutines exit when the
// channel dead is closed, and Connection.run waits for them. The fields out and nextSeq are guarded
// by the Connection's mu.
type link struct {
	conn     net.Conn
	frames   *native.Reader
	addr     string
	epoch    uint64 // ordinal number of this network connection within its Connection, from 1
	hello    native.ResumeHelloOK
	blocked  string // why the broker blocks publishes, if it said so during the handshake
	began    time.Time
	lastSent atomic.Int64 // time of the last write, in nanoseconds since the network connection was opened
	// silentSince is when the pending read began, in nanoseconds since the network connection was
	// opened. It is 0 if no read is pending.
	silentSince atomic.Int64

	out         []byte        // frames to be written
	nextSeq     uint64        // sequence number of the first publish that is not yet fully queued for writing
	wake        chan struct{} // capacity 1; tells the writer that there is work
	uploads     map[uint64][]byte
	uploadBytes int // total size of the partly received bodies; accessed only by the reader goroutine

	abandoned  abandonedConsumers // guarded by the Connection's mu
	lossReason string             // why the session was not resumed in full; guarded by the Connection's mu
	silentFor  time.Duration      // before the link failed; accessed only by the supervisor goroutine
	report     *report            // nil unless the session waits for its response; accessed only by the reader goroutine

	once  sync.Once
	dead  chan struct{} // closed when the network connection fails or is closed
	cause error         // why the network connection ended; set before the dead channel is closed
	wg    sync.WaitGroup

	restoreFailures []error // see Loss.Failures; written only until the result of Connection.restore is sent
}

// Size limits for one message body, and for all partially received bodies on a network connection.
const (
	maxBody        = 512 << 20
	maxUploadBytes = 1 << 30
)

// fail ends the link. A closed socket would end the session, so it stays open if the client can resume
// that; see session.sockets.
func (l *link) fail(err error) {
	l.once.Do(func() {
		l.cause = err
		close(l.dead)
		unreadable := errors.Is(err, ErrProtocol) || errors.Is(err, native.ErrMalformed) || errors.Is(err, native.ErrFrameTooLarge)
		if !l.hello.Resumes || unreadable || l.conn.SetDeadline(time.Unix(1, 0)) != nil {
			l.conn.Close()
		}
	})
}

// silence returns how long the pending read has waited, or 0 if there is none.
func (l *link) silence() time.Duration {
	if since := l.silentSince.Load(); since != 0 {
		return time.Duration(l.age() - since)
	}
	return 0
}

func (l *link) isDead() bool {
	select {
	case <-l.dead:
		return true
	default:
		return false
	}
}

// age returns the link's age in nanoseconds on the monotonic clock. The result is at least 1.
func (l *link) age() int64 { return int64(time.Since(l.began)) + 1 }

// Read reads from the network connection and records how long it has been silent. Any byte counts
// as a heartbeat, because a large frame on a slow network can take longer than the heartbeat
// timeout.
func (l *link) Read(b []byte) (int, error) {
	l.silentSince.Store(l.age())
	defer l.silentSince.Store(0)
	return l.conn.Read(b)
}

func (l *link) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// notLeaderError reports that a node is not the leader, along with the addresses that it knows.
type notLeaderError struct {
	leader  string
	members []string
	reason  string // why the node cannot verify the login or accept the client yet, if that is the cause
	busy    bool   // the node is the leader, but at its connection limit or restoring a backup
}

func (f *notLeaderError) Error() string {
	switch {
	case f.reason != "":
		return f.reason
	case f.leader == "":
		return "no leader"
	}
	return "the leader is " + f.leader
}

// open dials addr, performs the handshake and opens the control channel, which only the leader
// allows. It returns a *notLeaderError for any other node, and an *Error if the broker rejects the
// connection. secret is that of the session to resume, or nil.
func open(ctx context.Context, o *options, addr string, hello native.Frame, secret []byte) (made *link, err error) {
	ctx, cancel := context.WithTimeout(ctx, o.connectTimeout)
	defer cancel()
	conn, err := o.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer func() {
		if !stop() && err == nil {
			err = ctx.Err()
		}
		if err != nil {
			made = nil
			conn.Close()
		}
	}()
	l := &link{conn: conn, addr: addr, began: time.Now(), wake: make(chan struct{}, 1), dead: make(chan struct{}), uploads: map[uint64][]byte{}}
	l.frames = native.NewReader(l, native.DefaultFrameMax)
	control := &native.ResumingChannelOpen{ChannelOpen: native.ChannelOpen{Head: controlHead(4)}, Secret: secret}
	if _, err := conn.Write(native.Append(native.Append(nil, hello), control)); err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	for first := true; ; first = false {
		t, payload, err := l.frames.Next()
		if err != nil && first {
			return nil, firstFrameError(addr, t, err)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: waiting for hello: %w", addr, err)
		}
		switch t {
		case native.TypeHello.Response():
			if err := native.Decode(payload, &l.hello); err != nil {
				return nil, fmt.Errorf("%s: %w", addr, err)
			}
			// Overloaded means that the login is throttled, which Dial reports like a refusal.
			if code := l.hello.Code; retryable(code) && code != native.Overloaded {
				return nil, &notLeaderError{leader: l.hello.Leader, members: l.hello.Members, reason: l.hello.Message}
			}
			if err := replyError(&l.hello.Reply); err != nil {
				return nil, err
			}
		case native.TypeFlow:
			var f native.Flow
			if err := native.Decode(payload, &f); err != nil {
				return nil, fmt.Errorf("%s: %w", addr, err)
			}
			l.blocked = f.Reason
		case native.TypeRedirect:
			var r native.Redirect
			if err := native.Decode(payload, &r); err != nil {
				return nil, fmt.Errorf("%s: %w", addr, err)
			}
			return nil, &notLeaderError{leader: r.Leader, members: append(r.Members, l.hello.Members...)}
		case native.TypeChannelOpen.Response():
			var r native.Reply
			if err := native.DecodeReply(t, payload, &r); err != nil {
				return nil, fmt.Errorf("%s: %w", addr, err)
			}
			if retryable(r.Code) {
				refusal := &notLeaderError{leader: l.hello.Leader, members: l.hello.Members}
				if r.Code == native.Overloaded {
					refusal.reason, refusal.busy = r.Message, true
				}
				return nil, refusal
			}
			if err := replyError(&r); err != nil {
				return nil, sessionRefusal{err}
			}
			l.lastSent.Store(l.age())
			return l, nil
		}
	}
}

// write is the writer goroutine of a network connection. It sends all pending acks, nacks and
// buffered frames in a single write.
func (c *Connection) write(l *link) {
	defer l.wg.Done()
	var spare []byte
	for {
		select {
		case <-l.wake:
		case <-l.dead:
			return
		}
		for {
			c.mu.Lock()
			acks := c.takeAcks(l, spare[:0])
			out := l.out
			if len(acks) > 0 {
				out = append(acks, out...)
				l.out = l.out[:0]
			} else {
				l.out = spare[:0]
			}
			c.mu.Unlock()
			if len(out) == 0 {
				spare = out
				break
			}
			if _, err := l.conn.Write(out); err != nil {
				l.fail(fmt.Errorf("write to %s: %w", l.addr, err))
				return
			}
			l.lastSent.Store(l.age())
			if spare = out; cap(spare) > 4<<20 {
				spare = nil
			}
		}
	}
}

// read is the reader goroutine of a network connection. It dispatches incoming frames until an
// error occurs.
func (c *Connection) read(l *link) {
	defer l.wg.Done()
	for {
		t, payload, err := l.frames.Next()
		if err == nil {
			err = c.receive(l, t, payload)
		}
		if err != nil {
			l.fail(fmt.Errorf("read from %s: %w", l.addr, err))
			return
		}
	}
}

func (l *link) addPart(p *native.BodyPart) error {
	body := l.uploads[p.Upload]
	if p.Offset != uint64(len(body)) || p.Total > maxBody || p.Offset+uint64(len(p.Bytes)) > p.Total ||
		l.uploadBytes+len(p.Bytes) > maxUploadBytes {
		return fmt.Errorf("%w: unexpected body part of upload %d at offset %d of %d", ErrProtocol, p.Upload, p.Offset, p.Total)
	}
	l.uploads[p.Upload] = append(body, p.Bytes...)
	l.uploadBytes += len(p.Bytes)
	return nil
}

// body returns a delivery's body, reassembled if it arrived in parts.
func (l *link) body(d *native.Delivery) []byte {
	if d.Upload == 0 {
		return d.Body
	}
	return l.takeParts(d.Upload)
}

func (l *link) takeParts(upload uint64) []byte {
	body := l.uploads[upload]
	delete(l.uploads, upload)
	l.uploadBytes -= len(body)
	return body
}
