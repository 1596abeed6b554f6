//go:build clients

package mqtt

import (
	"bytes"
	"io"
	"net"

	"github.com/warrenmq/warren/protocol/mqtt"
)

// peer is a synchronous client of any version, which acknowledges a delivery only when told to.
type peer struct {
	c      cluster
	socket *net.TCPConn
	in     *mqtt.Reader
	lastID uint16
	early  []mqtt.Packet // deliveries that arrived before an awaited packet
}

// dial connects, and reports whether the broker had the session. expiry is in seconds.
func (c cluster) dial(address string, v mqtt.Version, login mqtt.Login, expiry uint32) (_ *peer, resumed bool) {
	socket, err := new(net.Dialer).DialContext(c.ctx, "tcp", address)
	c.check(err)
	c.Cleanup(func() { _ = socket.Close() })
	deadline, _ := c.ctx.Deadline()
	c.check(socket.SetDeadline(deadline))
	p := &peer{c: c, socket: socket.(*net.TCPConn), in: mqtt.NewReader(socket, 1<<20)}
	p.in.Version = v
	connect := mqtt.Packet{Type: mqtt.Connect, Login: &login}
	connect.Properties = connect.Properties.WithUint(mqtt.SessionExpiry, expiry)
	p.send(connect)
	return p, p.await(mqtt.Connack, 0).SessionPresent
}

// observe returns a peer that receives the messages of other clients with their own RETAIN flags.
func (c cluster) observe(address, filter string) *peer {
	p, _ := c.dial(address, mqtt.V5, mqtt.Login{CleanStart: true}, 0)
	p.subscribe(mqtt.Filter{Text: filter, QoS: 1, NoLocal: true, RetainAsPublished: true})
	return p
}

func (p *peer) send(packet mqtt.Packet) {
	_, err := p.socket.Write(mqtt.Append(nil, p.in.Version, &packet))
	p.c.check(err)
}

// read returns the next packet. It also answers a PUBREL, and keeps a delivery for receive.
func (p *peer) read(awaited mqtt.Type) (packet mqtt.Packet) {
	if err := p.in.Next(&packet); err != nil || packet.Reason >= mqtt.UnspecifiedError {
		p.c.Fatalf("waiting for %v from %v: error %v, reason %#x", awaited, p.socket.RemoteAddr(), err, byte(packet.Reason))
	}
	switch packet.Type {
	case mqtt.Pubrel:
		p.send(mqtt.Packet{Type: mqtt.Pubcomp, ID: packet.ID})
	case mqtt.Publish:
		packet.Properties, packet.Payload = bytes.Clone(packet.Properties), bytes.Clone(packet.Payload)
		p.early = append(p.early, packet)
	}
	return packet
}

func (p *peer) await(kind mqtt.Type, id uint16) mqtt.Packet {
	for {
		if packet := p.read(kind); packet.Type == kind && packet.ID == id {
			return packet
		}
	}
}

// request sends a PUBLISH, SUBSCRIBE or UNSUBSCRIBE, and completes its exchange. It returns the reason
// code of each filter.
func (p *peer) request(packet mqtt.Packet) []mqtt.Reason {
	p.lastID++
	packet.ID = p.lastID
	p.send(packet)
	switch {
	case packet.Type == mqtt.Subscribe:
		return p.await(mqtt.Suback, packet.ID).Reasons
	case packet.Type == mqtt.Unsubscribe:
		return p.await(mqtt.Unsuback, packet.ID).Reasons
	case packet.QoS == 1:
		p.await(mqtt.Puback, packet.ID)
	case packet.QoS == 2:
		p.await(mqtt.Pubrec, packet.ID)
		p.send(mqtt.Packet{Type: mqtt.Pubrel, ID: packet.ID})
		p.await(mqtt.Pubcomp, packet.ID)
	}
	return nil
}

func (p *peer) subscribe(f mqtt.Filter) {
	p.c.equal(byte(p.request(mqtt.Packet{Type: mqtt.Subscribe, Filters: []mqtt.Filter{f}})[0]), f.QoS)
}

func (p *peer) publish(m mqtt.Message) { p.request(mqtt.Packet{Type: mqtt.Publish, Message: m}) }

// receive returns the next delivery.
func (p *peer) receive() (packet mqtt.Packet) {
	for len(p.early) == 0 {
		p.read(mqtt.Publish)
	}
	packet, p.early = p.early[0], p.early[1:]
	return packet
}

func (p *peer) acknowledge(qos uint8, id uint16) {
	switch qos {
	case 1:
		p.send(mqtt.Packet{Type: mqtt.Puback, ID: id})
	case 2:
		p.send(mqtt.Packet{Type: mqtt.Pubrec, ID: id})
		p.await(mqtt.Pubrel, id)
	}
}

// expect checks and acknowledges the next delivery.
func (p *peer) expect(want mqtt.Message) {
	p.c.Helper()
	got := p.receive()
	p.c.equal(got.Message, want)
	p.acknowledge(got.QoS, got.ID)
}

// awaitClose waits until the broker has closed the connection.
func (p *peer) awaitClose() {
	_, err := io.Copy(io.Discard, p.socket)
	p.c.check(err)
}
