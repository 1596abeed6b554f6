package native

import (
	"bytes"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/protocol/native"
)

func (n *connection) keyOf(secret []byte) sessionKey {
	return sessionKey{clientsession.DigestOf(secret, n.identity, 0), n.hello.Vhost}
}

// mayPrecedeResume reports whether the client may send a frame before it has resumed a session.
func (n *connection) mayPrecedeResume(t native.Type, payload []byte) bool {
	if !auth.OnlyResumes(n.identity) || t == native.TypeHeartbeat || t == native.TypeChannelOpen {
		return true
	}
	var f native.Resume
	return t == native.TypeResume && native.Decode(payload, &f) == nil && bytes.Equal(f.Secret, n.hello.Secret)
}

// resume handles a resume request of a new session. It runs on the goroutine that reads frames, so
// the reported channels are open for the next request.
func (n *connection) resume(f *native.Resume) {
	if len(n.channels) != 1 || len(n.closing) > 0 {
		n.reply(native.TypeResume, f.Head, native.PreconditionFailed,
			"PRECONDITION_FAILED - resume must directly follow the first channel.open")
		return
	}
	err := n.session.Resume(n.Context(), f, func(response *native.ResumeOK, channels []*broker.Channel) {
		n.server.sessions.add(n.keyOf(f.Secret), n.owned)
		n.answerResume(f, response, channels)
	})
	if err != nil {
		n.fail(native.TypeResume, f.Head, err)
	}
}

// answerResume sends the response to a resume request, and from then on allows the client a pause.
func (n *connection) answerResume(f *native.Resume, response *native.ResumeOK, channels []*broker.Channel) {
	for _, b := range channels {
		n.channels[b.ID] = newChannel(b, n)
	}
	response.Reply = native.Reply{Head: f.Head, Of: native.TypeResume}
	n.send(response)
	if n.heartbeat > 0 {
		n.SetIdleTimeout(max(2*n.heartbeat, native.SessionSilence))
	}
	n.resumable = true
}

// expectResume answers a first channel.open that names a session of this leader. It opens no second
// session, which a limit on connections might refuse. Nor does it take the session yet, because a
// client may try several connections at once.
func (n *connection) expectResume(f *native.ResumingChannelOpen) bool {
	n.returning = n.session == nil && len(f.Secret) > 0 && n.server.sessions.has(n.keyOf(f.Secret))
	if n.returning {
		n.reader.SetMax(uint32(n.frameMax))
		n.ok(native.TypeChannelOpen, f.Head)
	}
	return n.returning
}

// resumeHere handles the request after expectResume, and moves the session to this connection. It
// returns false if the connection must close.
func (n *connection) resumeHere(request native.Frame, payload []byte) bool {
	n.returning = false
	f, ok := request.(*native.Resume)
	if !ok {
		return n.refuse(request.FrameType(), payload, native.CommandInvalid,
			"COMMAND_INVALID - resume must follow a channel.open that has a secret")
	}
	s, former := n.server.sessions.take(n.keyOf(f.Secret), n)
	if s == nil { // it has ended since
		n.redirect(n.server.broker.Where())
		return false
	}
	s.output.Store(nil)
	former.Abort()
	<-former.idle
	n.useSession(s)
	err := n.ClaimSocket(n.hello.Vhost, n.identity.Name, n.renewToken)
	if err == nil {
		err = s.Reattach(n.Context(), f, func(response *native.ResumeOK, channels []*broker.Channel) {
			n.answerResume(f, response, channels)
			s.output.Store(n)
		})
	}
	if err != nil {
		n.fail(native.TypeResume, f.Head, err)
		return false
	}
	n.server.log.Info("resumed a native session on a new connection", "connection", s.Name(), "peer", n.Peer())
	return true
}

// renewToken gives a session the token with which this connection has logged in, if any.
func (n *connection) renewToken() error {
	if !auth.HasToken(n.identity) {
		return nil
	}
	_, token, _ := plainLogin(n.hello.Response)
	return n.session.UpdateSecret(n.Context(), token)
}

// leaveSession ends the session of a connection that has ended, unless another connection takes it.
// A node that is shutting down leaves it to the next leader.
func (n *connection) leaveSession() {
	n.owned.output.CompareAndSwap(n, nil)
	interrupted := n.RelayFailed()
	if interrupted && n.resumable {
		n.Out.Close()
		select {
		case <-time.After(native.SessionSilence):
		case <-n.replaced:
		case <-n.session.Ended():
		case <-n.server.front.Closing():
		}
	}
	if !n.server.sessions.remove(n.owned, n) {
		return
	}
	select {
	case <-n.server.front.Closing():
		n.session.Suspend()
		return
	default:
	}
	if interrupted {
		n.session.Interrupt()
	} else {
		n.session.Close()
	}
}
