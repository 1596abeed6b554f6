package stomp

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
)

const (
	versions        = "1.0,1.1,1.2"
	maxConnectBytes = 64 << 10
	maxHeadBytes    = 128 << 10
)

// connect reads the first frame into f, and answers it unless it returns an error.
func (n *connection) connect(f *frame.Frame) error {
	n.reader.Lenient = true // most clients do not escape a password
	if err := n.reader.Next(f); err != nil {
		return err
	}
	if f.Command != "CONNECT" && f.Command != "STOMP" {
		return fatal("Illegal command", "The first frame must be CONNECT, not %.40q.", f.Command)
	}
	if err := n.reader.SkipBody(int64(maxConnectBytes - n.reader.HeadBytes())); err != nil {
		return err
	}
	version, err := n.selectVersion(f)
	if err != nil {
		return err
	}
	receive, send, err := parseHeartbeat(cmp.Or(f.Get("heart-beat"), "0,0"))
	if err != nil {
		return err
	}
	var defaults frontend.Defaults
	if !f.Has("login") {
		defaults = n.Defaults()
	}
	login := n.PasswordOrCertificate(strings.Clone(f.Get("login")), strings.Clone(f.Get("passcode")), defaults)
	if login.Vhost = n.vhostOf(f.Get("host")); isAddress(login.Vhost) {
		login.Vhost = n.vhostOf("")
	}
	id, refused := n.Login(login)
	switch {
	case refused == nil:
	case refused.Detail == "":
		return fatal("Bad CONNECT", "Access refused for user '%.255s'", login.User)
	default:
		return fatal("Bad CONNECT", "%v", refused)
	}
	if !auth.AwaitLevel(n.Context(), n.server.config.FeatureLevel, fsm.LevelSTOMP) {
		return fatal("Bad CONNECT", "STOMP is served once every node is upgraded and --max-feature-level is unset.")
	}
	if err := n.open(id, broker.Client{Mechanism: login.Mechanism, Heartbeat: receive}, f.Get("host")); err != nil {
		return err
	}
	session := reserved.NewName("session-")
	n.idInfix = "@@" + session + "@@"
	n.send(func(b []byte) []byte {
		// Clients such as stomp-php choose their headers by finding "RabbitMQ" in the server's name.
		return fmt.Appendf(b, "CONNECTED\nserver:Warren/%s (RabbitMQ compatible)\nsession:%s\nheart-beat:%d,%d\nversion:%s\n",
			n.server.config.Version, session, send.Milliseconds(), receive.Milliseconds(), version)
	}, nil)
	n.Out.Beat(send/2, n.sendHeartbeat)
	n.FinishHandshake(frontend.SilentPeriods * receive)
	return nil
}

// selectVersion applies the highest common version to the connection, and to f.
func (n *connection) selectVersion(f *frame.Frame) (version string, err error) {
	offered := cmp.Or(f.Get("accept-version"), "1.0")
	for v := range strings.SplitSeq(offered, ",") {
		if v = strings.TrimSpace(v); v > version && protocols.Named("STOMP "+v).IsSTOMP() {
			version, n.Protocol = v, protocols.Named("STOMP "+v)
		}
	}
	if version == "" {
		return "", fatal("Version mismatch", "accept-version is %.40q, but must include one of %s.", offered, versions)
	}
	n.hasAckIDs = version == "1.2"
	oldest := version == "1.0"
	n.reader.MaxHead, n.reader.Lenient, n.reader.TrimValues = maxHeadBytes, oldest, oldest
	if oldest {
		for i, h := range f.Headers {
			f.Headers[i].Value = strings.TrimLeft(h.Value, " ")
		}
	}
	return version, nil
}

// parseHeartbeat returns the periods of the client's heartbeats and of the server's. 0 means none.
func parseHeartbeat(text string) (receive, send time.Duration, err error) {
	period := func(part string) time.Duration {
		ms, invalid := strconv.ParseInt(strings.TrimSpace(part), 10, 40)
		if invalid != nil {
			err = fatal("Bad CONNECT", "heart-beat is %.40q, but must be two numbers of milliseconds, such as 10000,10000.", text)
		}
		if ms <= 0 {
			return 0
		}
		return max(time.Duration(ms)*time.Millisecond, time.Second)
	}
	first, second, _ := strings.Cut(text, ",")
	receive, send = period(first), period(second)
	return receive, send, err
}

// vhostOf returns the vhost that a header "host" names.
func (n *connection) vhostOf(host string) string {
	return strings.Clone(cmp.Or(host[:min(len(host), fsm.MaxNameBytes+1)], n.Defaults().VhostName()))
}

// isAddress reports whether a client has sent the address that it has dialled, as the standard says.
func isAddress(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(strings.Trim(host, "[]")) != nil
}

// open opens the connection's session and channel.
func (n *connection) open(id *auth.Identity, client broker.Client, host string) (err error) {
	vhost := n.vhostOf(host)
	n.turnGroup = frontend.TurnGroup(vhost, id)
	done := n.server.TakeTurn(n.Context(), n.turnGroup)
	if n.session, err = n.Open(id, client, vhost, n); err == nil {
		n.channel, err = n.session.OpenChannel(1, n)
	}
	done()
	switch missing, forbidden := frontend.VhostRefusal(err, id.Name); {
	case missing && isAddress(host):
		return n.open(id, client, "")
	case missing || forbidden:
		return fatal("Bad CONNECT", "The virtual host %q does not exist, or user %q has no access to it. "+
			`The header "host" must name a virtual host, such as "/".`, vhost, id.Name)
	}
	return err
}
