package server

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/socket/listener"
)

// Listener is a further address on which the node serves one of its protocols.
type Listener struct {
	// Protocol is amqp, mqtt, stomp, http or metrics; or, for only TLS, amqps, mqtts, stomps, https or
	// metrics-tls.
	Protocol string
	Addr     string
}

var listenerProtocols = map[string]struct {
	port    portID
	onlyTLS bool
}{
	"amqp": {amqpPort, false}, "amqps": {amqpsPort, true}, "mqtt": {mqttPort, false}, "mqtts": {mqttsPort, true},
	"stomp": {stompPort, false}, "stomps": {stompsPort, true},
	"http": {httpPort, false}, "https": {httpPort, true}, "metrics": {metricsPort, false}, "metrics-tls": {metricsPort, true},
}

// Check returns an error if the protocol is unknown, or needs TLS although that is off.
func (l Listener) Check(c ClientTLS) error {
	switch p, known := listenerProtocols[l.Protocol]; {
	case !known:
		return fmt.Errorf("the protocol %q must be one of %s", l.Protocol,
			strings.Join(slices.Sorted(maps.Keys(listenerProtocols)), ", "))
	case p.onlyTLS && !c.Enabled():
		return fmt.Errorf("%s needs TLS for clients, which is off; see --tls-cert and --client-tls", l.Protocol)
	}
	return nil
}

// spec returns the row of portTable for the protocol, adapted to this listener.
func (l Listener) spec() portSpec {
	p := listenerProtocols[l.Protocol]
	spec := portTable[p.port]
	if p.onlyTLS {
		spec.plainAs = ""
	}
	if p.port == httpPort {
		spec.serve = func(s *Server, l *listener.Listener) { serveHTTP(l, s.routes, isHealthCheck) }
	}
	return spec
}

// furtherPorts holds the listeners besides those of portTable.
type furtherPorts struct {
	mu      sync.Mutex // guards the fields below
	open    []furtherPort
	serve   func(furtherPort) // starts to serve a port; nil until the node runs
	stopped bool
}

type furtherPort struct {
	Listener
	socket *listener.Listener
}

// SetListeners replaces Config.Listeners, which must not be nil. Established AMQP, MQTT and STOMP
// connections stay open. After an error, the listeners are unchanged.
func (s *Server) SetListeners(want []Listener) error {
	return s.ports.further.replace(want, func(l Listener) (*listener.Listener, error) {
		if err := l.Check(s.config.ClientTLS); err != nil {
			return nil, err
		}
		rules := s.ports.rules(new(l.spec()), s.ports.secure, s.config.ClientTLS.mode() == ClientTLSRequire)
		return s.listen(l.Addr, rules, "address")
	})
}

func (f *furtherPorts) replace(want []Listener, listen func(Listener) (*listener.Listener, error)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		return errors.New("the node is stopping")
	}
	var next []furtherPort
	for _, l := range want {
		if i := slices.IndexFunc(f.open, func(p furtherPort) bool { return p.Listener == l }); i >= 0 {
			next = append(next, f.open[i])
			continue
		}
		socket, err := listen(l)
		if err != nil {
			closePortsExcept(next, f.open)
			return err
		}
		next = append(next, furtherPort{l, socket})
	}
	closePortsExcept(f.open, next)
	for _, p := range next {
		if f.serve != nil && !slices.Contains(f.open, p) {
			f.serve(p)
		}
	}
	f.open = next
	return nil
}

func closePortsExcept(ports, kept []furtherPort) {
	for _, p := range ports {
		if !slices.Contains(kept, p) {
			_ = p.socket.Close()
		}
	}
}

// start calls serve for each open port, and later for each new one.
func (f *furtherPorts) start(serve func(furtherPort)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serve = serve
	for _, p := range f.open {
		serve(p)
	}
}

func (f *furtherPorts) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
	closePortsExcept(f.open, nil)
}

// bound returns the open listeners, with the addresses that they got.
func (f *furtherPorts) bound() (list []Listener) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.open {
		list = append(list, Listener{p.Protocol, p.socket.Addr().String()})
	}
	return list
}

// describe returns the listeners for the node's report.
func (f *furtherPorts) describe() (list []nodeinfo.Listener) {
	for _, l := range f.bound() {
		spec := l.spec()
		list = append(list, nodeinfo.Listener{Protocol: cmp.Or(spec.plainAs, spec.secureAs), TLS: spec.plainAs == "",
			Address: l.Addr, Bound: l.Addr})
	}
	return list
}

// widened returns the addresses with, for each port, one that other hosts can reach if there is any.
func (a portAddresses) widened(further []Listener) portAddresses {
	for _, l := range further {
		if p, known := listenerProtocols[l.Protocol]; known && !isRemote(a[p.port]) {
			a[p.port] = l.Addr
		}
	}
	return a
}
