package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/listener"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
)

// certificateCheckInterval is how often the TLS files are read while no client connects.
const certificateCheckInterval = time.Minute

// portAddresses holds the listen address of each port, or "" if it is disabled.
type portAddresses [portCount]string

func (c *Config) portAddresses() (list portAddresses) {
	for id := range portCount {
		if spec := &portTable[id]; spec.plainAs != "" || c.ClientTLS.Enabled() {
			list[id] = spec.address(c)
		}
	}
	return list
}

// clientPorts holds the listeners for clients.
type clientPorts struct {
	listeners    [portCount]*listener.Listener // nil if disabled
	bound        portAddresses
	certificates *tlsconfig.Store // nil if TLS is off
	secure       *listener.TLS    // nil if TLS is off
	further      furtherPorts
	gate         messagingGate
}

// openPorts loads the TLS files and binds the listeners. The caller closes them after an error.
func (s *Server) openPorts() error {
	c, p := s.config.ClientTLS, &s.ports
	store, flag, err := c.load(s.log)
	if err != nil {
		return fmt.Errorf("--%s: %w", flag, err)
	}
	if store == nil && s.config.MQTT.TLSAddr != "" {
		return errors.New("--mqtts-addr: needs TLS for clients, which is off; see --tls-cert and --client-tls")
	}
	if store == nil && s.config.Stream.TLSAddr != "" {
		return errors.New("--streams-addr: needs TLS for clients, which is off; see --tls-cert and --client-tls")
	}
	if store == nil && s.config.STOMP.TLSAddr != "" {
		return errors.New("--stomps-addr: needs TLS for clients, which is off; see --tls-cert and --client-tls")
	}
	p.certificates, p.gate.failed, p.gate.handingOver = store, make(chan error, 1), make(chan struct{}, 1)
	p.gate.awaitsReady.Store(s.config.ListenWhenReady)
	if store != nil {
		p.secure = listener.NewTLS(store, c.ClientCerts == ClientCertsRequired, c.user)
		p.secure.MinVersion, p.secure.MaxChain = c.MinVersion, c.MaxClientChain
	}
	for id, address := range s.config.portAddresses() {
		if address == "" {
			continue
		}
		spec := &portTable[id]
		l, err := s.listen(spec, address, p.rules(spec, p.secureFor(spec.name, c), c.mode() == ClientTLSRequire), "--"+spec.name+"-addr")
		if err != nil {
			return err
		}
		p.listeners[id], p.bound[id] = l, l.Addr().String()
	}
	return s.SetListeners(s.config.Listeners)
}

// secureFor returns what runs the handshakes of a port or a Listener, or nil if TLS is off.
func (p *clientPorts) secureFor(protocol string, c ClientTLS) *listener.TLS {
	protocol = cmp.Or(map[string]string{"http": "https", "metrics": "metrics-tls"}[protocol], protocol)
	mode := cmp.Or(c.PortClientCerts[protocol], c.ClientCerts)
	if p.secure == nil || mode == "" {
		return p.secure
	}
	return p.secure.WithClientAuth(clientAuth[mode])
}

// rules returns how a port treats clients with and without TLS. secure is nil if TLS is off.
func (p *clientPorts) rules(spec *portSpec, secure *listener.TLS, required bool) listener.Port {
	port := listener.Port{Protocol: spec.name, TLS: secure, NotTLS: spec.notTLS, NoTLSReason: tlsIsOff, NoTickets: spec.noTickets}
	remedy := spec.tlsRemedy
	if secure != nil && spec.secureAs == "" {
		other := &portTable[spec.securePort]
		remedy = fmt.Sprintf("it has no port for %s over TLS (--%s-addr)", spec.title, other.name)
		if _, number, err := net.SplitHostPort(p.bound[spec.securePort]); err == nil {
			remedy = other.tlsRemedy + " to port " + number
		}
		port.TLS, port.NoTLSReason = nil, "this port is for "+spec.title+" without TLS; "+remedy
	}
	switch {
	case spec.plainAs == "":
		port.RefusePlain, port.PlainReason = spec.refusePlain, "this port requires TLS; "+remedy
	case required: // the wording is protocol: the warren command matches its start
		port.RefusePlain, port.PlainReason = spec.refusePlain, "this node requires TLS; "+remedy
	}
	return port
}

// listen binds the listener of a port. setting names what to change if that fails.
func (s *Server) listen(spec *portSpec, address string, p listener.Port, setting string) (_ *listener.Listener, err error) {
	listen := func(a string) (net.Listener, error) { return net.Listen("tcp", a) }
	if n := s.config.Cluster.Network; n != nil {
		listen = n.Listen
	}
	if s.config.StrictIPv4 && strings.HasPrefix(address, "0.0.0.0:") {
		listen = func(a string) (net.Listener, error) { return net.Listen("tcp4", a) }
	}
	if strings.HasPrefix(p.Protocol, "amqp") {
		p.MaxConnections = s.config.MaxAMQPConnections
	}
	socket := func(address string) (net.Listener, error) {
		l, err := listen(address)
		if err != nil {
			return nil, fmt.Errorf("listen for %s clients on %s: %w; choose another %s or stop the "+
				"process that uses the address", p.Protocol, address, err, setting)
		}
		return l, nil
	}
	var l net.Listener
	if spec.messaging {
		gated := listener.NewSuspended(address, socket)
		if l = gated; s.ports.gate.isOpen() {
			err = gated.Resume()
		}
	} else {
		l, err = socket(address)
	}
	if err != nil {
		return nil, err
	}
	p.Proxies, p.HTTPProxies, p.Log = s.config.ClientTLS.ProxyFrom, s.config.ClientTLS.ForwardedFrom, s.log
	p.Refused = func() { s.broker.Rejected() } // the broker is created after the listeners
	return listener.New(l, p), nil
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
	p.further.close()
	for _, l := range p.listeners {
		if l != nil {
			_ = l.Close()
		}
	}
}
