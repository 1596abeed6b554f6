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
	// Protocol is amqp, mqtt, stomp, stream, http or metrics; or, for only TLS, amqps, mqtts, stomps,
	// streams, https or metrics-tls. With the prefix web-, a port for MQTT or STOMP admits the pages of
	// all origins, unless Config.WebSocketOrigins lists some.
	Protocol string
	Addr     string
}

var listenerProtocols = map[string]struct {
	port    portID
	onlyTLS bool
}{
	"amqp": {amqpPort, false}, "amqps": {amqpsPort, true}, "mqtt": {mqttPort, false}, "mqtts": {mqttsPort, true},
	"stomp": {stompPort, false}, "stomps": {stompsPort, true}, "stream": {streamPort, false}, "streams": {streamsPort, true},
	"web-mqtt": {mqttPort, false}, "web-mqtts": {mqttsPort, true}, "web-stomp": {stompPort, false}, "web-stomps": {stompsPort, true},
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
	_, err := s.replaceFurther(want)
	return err
}

// ReplaceListeners is like SetListeners, but disconnects the clients of the listeners that it removes.
func (s *Server) ReplaceListeners(want []Listener) error {
	closed, err := s.replaceFurther(want)
	for _, socket := range closed { // also after an error, since a reopened port does not know these clients
		socket.Disconnect()
	}
	return err
}

func (s *Server) replaceFurther(want []Listener) (closed []*listener.Listener, err error) {
	s.ports.gate.mu.Lock()
	defer s.ports.gate.mu.Unlock()
	return s.ports.further.replace(want, s.listenFurther)
}

func (s *Server) listenFurther(l Listener) (*listener.Listener, error) {
	if err := l.Check(s.config.ClientTLS); err != nil {
		return nil, err
	}
	spec := l.spec()
	rules := s.ports.rules(&spec, s.ports.secureFor(l.Protocol, s.config.ClientTLS), s.config.ClientTLS.mode() == ClientTLSRequire)
	rules.AnyOrigin = strings.HasPrefix(l.Protocol, "web-") && len(s.config.WebSocketOrigins) == 0
	return s.listen(&spec, l.Addr, rules, "address")
}

type listenFunc func(Listener) (*listener.Listener, error)

func (f *furtherPorts) replace(want []Listener, listen listenFunc) (closed []*listener.Listener, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		return nil, errors.New("the node is stopping")
	}
	// A port that moves to another address must close first.
	var removed []Listener
	f.open = slices.DeleteFunc(f.open, func(p furtherPort) bool {
		unwanted := !slices.Contains(want, p.Listener)
		if unwanted {
			removed, closed = append(removed, p.Listener), append(closed, p.socket)
			_ = p.socket.Close()
		}
		return unwanted
	})
	if err := f.add(want, listen); err != nil {
		return closed, errors.Join(err, f.add(removed, listen))
	}
	return closed, nil
}

// add opens all of the listeners that are not open, or none.
func (f *furtherPorts) add(want []Listener, listen listenFunc) error {
	var added []furtherPort
	for _, l := range want {
		if slices.ContainsFunc(f.open, func(p furtherPort) bool { return p.Listener == l }) {
			continue
		}
		socket, err := listen(l)
		if err != nil {
			closePorts(added)
			return err
		}
		added = append(added, furtherPort{l, socket})
	}
	for _, p := range added {
		if f.serve != nil {
			f.serve(p)
		}
	}
	f.open = append(f.open, added...)
	return nil
}

func closePorts(ports []furtherPort) {
	for _, p := range ports {
		_ = p.socket.Close()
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
	closePorts(f.open)
}

func (f *furtherPorts) sockets() (list []*listener.Listener) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.open {
		list = append(list, p.socket)
	}
	return list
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

// addressOf returns the address of a port's first listener without TLS, or "".
func (f *furtherPorts) addressOf(port portID) string {
	for _, l := range f.bound() {
		if p := listenerProtocols[l.Protocol]; p.port == port && !p.onlyTLS {
			return l.Addr
		}
	}
	return ""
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
