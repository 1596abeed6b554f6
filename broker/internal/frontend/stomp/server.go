package stomp

import (
	"cmp"
	"hash/maphash"

	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/broker/internal/socket/websocket"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

// Config holds the dependencies and settings of a Server.
type Config struct {
	Frontend     frontend.Options // needs a Holder; NewServer sets Protocol
	FeatureLevel func() uint16
	Version      string

	MaxMessage       uint64       // bytes of a body; 0 selects 128 MiB
	MaxFrame         int          // bytes of a SEND without WebSocket; 0 for no limit
	BinaryWebSocket  bool         // no WebSocket message is text
	Spool            *spool.Spool // for large bodies without content-length
	WebSocketOrigins []string
}

// Server serves STOMP connections. It is safe for concurrent use.
type Server struct {
	*frontend.PortServer
	config  Config
	seed    maphash.Seed // numbers the vhosts in the spool
	warning ratelog.Limiter
}

// NewServer returns a server, which the caller must close.
func NewServer(c Config) *Server {
	c.MaxMessage, c.Frontend.Protocol = min(cmp.Or(c.MaxMessage, 128<<20), fsm.MaxBody), protocols.STOMP12
	s := &Server{config: c, seed: maphash.MakeSeed(), warning: ratelog.Limiter{Burst: 10}}
	s.PortServer = frontend.NewPortServer(c.Frontend, websocket.STOMP, c.WebSocketOrigins,
		func(c *frontend.Conn) { newConnection(s, c).run() })
	return s
}
