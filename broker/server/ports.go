package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/listener"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/internal/tlsconfig"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// certificateCheckInterval is how often the TLS files are read while no client connects.
const certificateCheckInterval = time.Minute

// httpNotTLS is the answer to a TLS handshake on a plain-text HTTP port.
const httpNotTLS = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"

// clientPorts holds the listeners for clients. A disabled one is nil.
type clientPorts struct {
	native, amqp, amqps, http, metrics *listener.Listener
	certificates                       *tlsconfig.Store // nil if TLS is off
}

// openPorts loads the TLS files and binds the listeners. The caller closes them after an error.
func (s *Server) openPorts() error {
	c, p := s.config.ClientTLS, &s.ports
	store, flag, err := c.load(s.log)
	if err != nil {
		return fmt.Errorf("--%s: %w", flag, err)
	}
	p.certificates = store
	noTLS := "TLS is off on this node; connect without TLS, or see --tls-cert and --client-tls"
	nativePort := listener.Port{Protocol: "native", NoTLSReason: noTLS,
		NotTLS: refusal.NativeReply(native.Head{}, noTLS)}
	amqpPort := listener.Port{Protocol: "amqp", NoTLSReason: noTLS, NotTLS: amqp091.ProtocolHeader[:]}
	httpPort := listener.Port{Protocol: "http", NoTLSReason: noTLS, NotTLS: []byte(httpNotTLS)}
	if store != nil {
		secure := listener.NewTLS(store, c.ClientCerts == ClientCertsRequired, c.userFunc())
		nativePort.TLS, httpPort.TLS = secure, secure
		p.amqps, err = s.listen(c.AMQPSAddr, listener.Port{Protocol: "amqps", TLS: secure,
			RefusePlain: refusal.AMQP, PlainReason: "this port requires TLS; connect with amqps://"})
		if err != nil {
			return err
		}
		amqpPort.NoTLSReason = "this port is for AMQP without TLS; " + p.amqpsRemedy()
	}
	if c.mode() == ClientTLSRequire {
		const required = "this node requires TLS; "
		nativePort.RefusePlain, nativePort.PlainReason = refusal.Native, required+"enable TLS in the client"
		amqpPort.RefusePlain, amqpPort.PlainReason = refusal.AMQP, required+p.amqpsRemedy()
		httpPort.PlainReason = required + "connect with https://"
	}
	if p.native, err = s.listen(s.config.NativeAddr, nativePort); err != nil {
		return err
	}
	if p.amqp, err = s.listen(s.config.AMQPAddr, amqpPort); err != nil {
		return err
	}
	if p.http, err = s.listen(s.config.HTTPAddr, httpPort); err != nil {
		return err
	}
	httpPort.Protocol = "metrics"
	p.metrics, err = s.listen(s.config.Metrics.Addr, httpPort)
	return err
}

// listen binds the listener of a port. It returns nil if address is empty.
func (s *Server) listen(address string, p listener.Port) (*listener.Listener, error) {
	if address == "" {
		return nil, nil
	}
	listen := func(a string) (net.Listener, error) { return net.Listen("tcp", a) }
	if n := s.config.Cluster.Network; n != nil {
		listen = n.Listen
	}
	l, err := listen(address)
	if err != nil {
		return nil, fmt.Errorf("listen for %s clients on %s: %w; choose another --%s-addr or stop the "+
			"process that uses the address", p.Protocol, address, err, p.Protocol)
	}
	p.Proxies, p.Log = s.config.ClientTLS.ProxyFrom, s.log
	p.Refused = func() { s.broker.Rejected() } // the broker is created after the listeners
	return listener.New(l, p), nil
}

// amqpsRemedy tells an AMQP client where to connect with TLS.
func (p *clientPorts) amqpsRemedy() string {
	_, port, err := net.SplitHostPort(advertised("", p.amqps))
	if err != nil {
		return "it has no port for AMQP over TLS (--amqps-addr)"
	}
	return "connect with amqps:// to port " + port
}

// watchCertificates keeps reloads and expiry warnings timely on an idle node, until ctx ends.
func (p *clientPorts) watchCertificates(ctx context.Context) {
	for p.certificates != nil {
		select {
		case <-time.After(certificateCheckInterval):
			p.certificates.Refresh()
		case <-ctx.Done():
			return
		}
	}
}

func (p *clientPorts) close() {
	for _, l := range []*listener.Listener{p.native, p.amqp, p.amqps, p.http, p.metrics} {
		if l != nil {
			_ = l.Close()
		}
	}
}

// isHealthCheck reports whether r is served in plain text even if TLS is required.
func isHealthCheck(r *http.Request) bool {
	return strings.HasPrefix(r.URL.EscapedPath(), "/healthz/") && path.Clean(r.URL.Path) == r.URL.Path
}
