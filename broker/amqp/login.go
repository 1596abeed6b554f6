package amqp

import (
	"bytes"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The supported SASL mechanisms.
const (
	mechanismPlain    = "PLAIN"
	mechanismAMQPlain = "AMQPLAIN"
	mechanismExternal = "EXTERNAL"
)

// mechanisms returns the SASL mechanisms to offer. EXTERNAL needs a client certificate, and so TLS.
func (n *connection) mechanisms() string {
	list := mechanismPlain + " " + mechanismAMQPlain
	if n.UsesTLS() {
		list += " " + mechanismExternal
	}
	return list
}

// login handles connection.start-ok: it authenticates the client and sends connection.tune.
func (n *connection) login(id amqp091.MethodID, args []byte) *closure {
	var m amqp091.ConnectionStartOk
	if id != m.ID() {
		return n.rejectUnexpected(id, "starting")
	}
	if err := m.Decode(args); err != nil {
		return n.closureFor(err)
	}
	n.peer.parseProperties(m.ClientProperties)
	login, ok := auth.Login{Mechanism: m.Mechanism}, true
	if n.UsesTLS() && m.Mechanism == mechanismExternal {
		login.Method = auth.ByCertificate
	} else {
		login.User, login.Secret, ok = parseCredentials(m.Mechanism, []byte(m.Response))
	}
	if !ok {
		n.CountRefusal()
		n.server.handshakeWarning.Warn(n.server.log, "rejected AMQP connection: unsupported SASL mechanism or malformed credentials",
			"audit", "login", "peer", n.Peer(), "mechanism", amqp091.ShortText(m.Mechanism))
		return &closure{delay: rejectDelay}
	}
	identity, err := n.Login(login)
	if err != nil {
		return n.rejectLogin(m.Mechanism, err)
	}
	n.peer.identity, n.peer.mechanism = identity, m.Mechanism
	c := &n.server.config
	n.send(0, &amqp091.ConnectionTune{ChannelMax: c.ChannelMax, FrameMax: c.FrameMax, Heartbeat: c.Heartbeat})
	return nil
}

// rejectLogin reports a failed login. A client without authentication_failure_close takes a closed
// socket for a wrong password, so it is told only if the login could not be checked. The socket is
// closed after a delay, to slow down password guessing.
func (n *connection) rejectLogin(mechanism string, err *auth.LoginError) *closure {
	n.CountRefusal()
	if !n.peer.loginFailureNotify && err.Outcome != auth.Unavailable {
		return &closure{delay: rejectDelay}
	}
	code, text := amqp091.AccessRefused, "ACCESS_REFUSED - Login was refused using authentication mechanism "+mechanism
	switch {
	case err.Outcome == auth.Unavailable: // clients retry after this code, but often not after 403
		code, text = amqp091.ConnectionForced, "CONNECTION_FORCED - "+err.Detail
	case err.Detail != "":
		text += ": " + err.Detail
	default:
		text += ". For details see the broker logfile."
	}
	n.send(0, &amqp091.ConnectionClose{ReplyCode: uint16(code), ReplyText: amqp091.ShortText(text)})
	return &closure{delay: rejectDelay}
}

// parseCredentials extracts the user and password from a SASL response.
func parseCredentials(mechanism string, response []byte) (user, password string, ok bool) {
	switch mechanism {
	case mechanismPlain:
		parts := bytes.Split(response, []byte{0})
		if len(parts) == 3 && len(parts[0]) == 0 {
			return string(parts[1]), string(parts[2]), true
		}
	case mechanismAMQPlain:
		return parseAMQPlain(response)
	}
	return "", "", false
}

// parseAMQPlain parses an AMQPLAIN response, which is a field table without its length prefix.
func parseAMQPlain(response []byte) (user, password string, ok bool) {
	t := amqp091.Table(response)
	if t.Check() != nil {
		return "", "", false
	}
	text := func(name string) (string, bool) {
		v, _ := t.Lookup(name)
		if v.Tag == 'x' {
			v.Tag = 'S'
		}
		b, ok := v.Text()
		return string(b), ok
	}
	user, ok = text("LOGIN")
	password, has := text("PASSWORD")
	return user, password, ok && has
}
