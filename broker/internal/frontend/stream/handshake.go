package stream

import (
	"bytes"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/replica"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	defaultFrame = 1 << 20 // the size to offer, and the least to accept on an open connection
	// maxPublishFrame exceeds what was offered, because some clients put a whole batch into one frame.
	maxPublishFrame   = fsm.MaxStreamBody
	maxHandshakeFrame = 64 << 10
	offeredHeartbeat  = 60 // seconds
	// compatibleVersion is reported as the server's, because clients enable features by it.
	compatibleVersion = "4.2.0"

	mechanismPlain     = "PLAIN"
	mechanismExternal  = "EXTERNAL"
	mechanismAnonymous = "ANONYMOUS"
)

// handshake handles a frame before the connection is open.
func (n *connection) handshake(r *frame.Request) error {
	switch {
	case r.Key == frame.PeerProperties:
		n.greeted = true
		n.describeClient(r.Properties)
		c := &n.server.config
		cluster := c.ClusterName()
		n.answer(r, frame.OK, func(f frame.Builder) frame.Builder {
			return f.Properties(frame.Property{Key: "product", Value: "Warren"}, frame.Property{Key: "version", Value: compatibleVersion},
				frame.Property{Key: "warren_version", Value: c.Version}, frame.Property{Key: "platform", Value: "Go"},
				frame.Property{Key: "cluster_name", Value: cluster})
		})
	case r.Key == frame.SaslHandshake:
		mechanisms := []string{mechanismPlain, mechanismAnonymous}
		if n.HasCertificateUser() {
			mechanisms = append(mechanisms, mechanismExternal)
		}
		n.answer(r, frame.OK, func(f frame.Builder) frame.Builder { return f.Texts(mechanisms) })
	case r.Key == frame.SaslAuthenticate && n.identity == nil:
		id, _, code := n.login(r)
		n.answer(r, code, nil)
		if code != frame.OK {
			return errClosed
		}
		n.identity, n.user, n.mechanism, n.client.Mechanism = id, id.Name, r.Name, r.Name
		n.Out.Append(func(b []byte) []byte {
			return frame.Begin(b, frame.Tune).Uint32(uint32(n.frameMax)).Uint32(offeredHeartbeat).End()
		})
	case r.Key == frame.Tune && n.identity != nil:
		if r.FrameMax != 0 {
			n.frameMax = int(min(r.FrameMax, uint32(n.server.config.FrameMax)))
		}
		n.client.Heartbeat = time.Duration(min(r.Heartbeat, 1<<16)) * time.Second
	case r.Key == frame.Open && n.identity != nil:
		return n.open(r)
	default:
		return refuse(frame.UnknownFrame, "command 0x%04x is not valid at this point of the handshake", r.Key)
	}
	return nil
}

func (n *connection) describeClient(properties []frame.Property) {
	n.client.Properties = table(properties)
	for _, p := range properties {
		if p.Key == "connection_name" {
			n.client.Name = p.Value
		}
	}
}

// table converts properties to a field table, without those whose keys are too long for it.
func table(properties []frame.Property) (b []byte) {
	for _, p := range properties {
		if extended, err := amqp091.AppendField(b, p.Key, p.Value); err == nil {
			b = extended
		}
	}
	return b
}

// login checks the credentials of a SaslAuthenticate.
func (n *connection) login(r *frame.Request) (id *auth.Identity, secret string, code frame.Code) {
	l := auth.Login{Mechanism: r.Name}
	switch parts := bytes.SplitN(r.Secret, []byte{0}, 4); {
	case r.Name == mechanismExternal:
		l.Method = auth.ByCertificate
	case r.Name == mechanismAnonymous:
		l = n.Defaults().Login(r.Name)
	case r.Name != mechanismPlain:
		return nil, "", frame.UnsupportedMechanism
	case len(parts) != 3:
		return nil, "", frame.SASLError
	default:
		l.User, l.Secret = string(parts[1]), string(parts[2])
	}
	switch id, refused := n.Login(l); {
	case refused == nil:
		return id, l.Secret, frame.OK
	case refused.Outcome == auth.Refused:
		return nil, "", frame.AuthenticationFailure
	}
	return nil, "", frame.InternalError // clients do not retry after a failure of authentication
}

// updateSecret handles a SaslAuthenticate on an open connection, which replaces a token.
func (n *connection) updateSecret(r *frame.Request) error {
	id, secret, code := n.identity, "", frame.CannotChangeMechanism
	if r.Name == n.mechanism {
		id, secret, code = n.login(r)
	}
	if code == frame.OK && id.Name != n.user {
		code = frame.CannotChangeUser
	}
	if code == frame.OK {
		if err := n.session.UpdateSecret(secret); refusalOf(err) != nil {
			code = frame.AuthenticationFailure
		} else if err != nil {
			return err
		}
	}
	n.answer(r, code, nil)
	if code != frame.OK && code != frame.InternalError { // after that one, the present token is still valid
		return errClosed
	}
	return nil
}

// open opens the connection's session and channel.
func (n *connection) open(r *frame.Request) (err error) {
	if !auth.AwaitLevel(n.Context(), n.server.config.FeatureLevel, fsm.LevelStreamProtocol) {
		return refuse(frame.PreconditionFailed, "the stream protocol is served once every node is upgraded and --max-feature-level is unset")
	}
	n.client.FrameMax = uint32(n.frameMax)
	client := n.Describe(n.client)
	n.address = n.server.config.addressFor(client.Peer, client.Local, n.TLS())
	if n.session, err = n.Open(n.identity, n.client, r.Name[:min(len(r.Name), fsm.MaxNameBytes+1)], n); err == nil {
		n.channel, err = n.session.OpenChannel(1, channelHandler{})
	}
	if refused := refusalOf(err); refused != nil {
		n.warn("refused a stream connection", &refusal{frame.VhostAccessFailure, refused.reason})
		n.answer(r, frame.VhostAccessFailure, nil)
		return errClosed
	} else if err != nil {
		return err
	}
	n.offsets.start(n.Conn, n.channel, n.offsetLacksStream)
	n.readers = n.server.config.Streams.NewClient(replica.Session{ID: n.channel.SessionID(), Vhost: n.session.Vhost(),
		Budget: connio.BudgetOf(n.Out), Go: n.Go, Check: n.checkSubscriptions})
	if n.client.Heartbeat > 0 {
		connio.AllowSlowReader(n.Out)
	}
	n.channel.EnableConfirms()
	n.reader.Max, n.reader.MaxPublish = max(n.server.config.FrameMax, defaultFrame), maxPublishFrame
	n.answer(r, frame.OK, func(f frame.Builder) frame.Builder {
		return f.Properties(frame.Property{Key: "advertised_host", Value: n.address.Host},
			frame.Property{Key: "advertised_port", Value: strconv.Itoa(int(n.address.Port))})
	})
	n.Out.Beat(n.client.Heartbeat/2, func() { n.Out.Append(func(b []byte) []byte { return frame.Begin(b, frame.Heartbeat).End() }) })
	n.FinishHandshake(frontend.SilentPeriods * n.client.Heartbeat)
	return nil
}

// servedCommands is in ascending order, because Python's client takes the second for Publish.
var servedCommands = []frame.Key{frame.DeclarePublisher, frame.Publish, frame.QueryPublisherSequence, frame.DeletePublisher,
	frame.Subscribe, frame.Credit, frame.StoreOffset, frame.QueryOffset, frame.Unsubscribe, frame.Create, frame.Delete,
	frame.Metadata, frame.Close, frame.Heartbeat, frame.Route, frame.Partitions, frame.StreamStats, frame.CreateSuperStream,
	frame.DeleteSuperStream, frame.ResolveOffsetSpec}

func (n *connection) exchangeVersions(r *frame.Request) {
	if r.DeliverVersion >= 2 {
		n.deliverVersion.Store(2)
	}
	n.answer(r, frame.OK, func(f frame.Builder) frame.Builder {
		f = f.Count(len(servedCommands))
		for _, key := range servedCommands {
			highest := uint16(1)
			if key == frame.Publish {
				highest = 2
			}
			f = f.Uint16(uint16(key)).Uint16(1).Uint16(highest)
		}
		return f
	})
}
