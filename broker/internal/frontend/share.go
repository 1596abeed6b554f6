package frontend

import "github.com/warrenmq/warren/broker/internal/limit/connio"

// TooManyPartials is the reason for closing a client whose incomplete message has no room.
const TooManyPartials = "the vhost's incomplete messages exceed their share of this node's memory"

// ClaimSocket charges the socket to a vhost or, if that is "", to the user, and then calls open. It
// replaces an earlier claim. After an error, the socket may be closed in favor of a new one, as during
// its handshake. [Conn.Open] calls it; a protocol that finishes its handshake without a session must
// do so itself. Only the reader may call it.
func (c *Conn) ClaimSocket(vhost, user string, open func() error) (err error) {
	b, claimed := c.options.Broker, c.releaseSocket != nil
	c.unclaimSocket()
	if c.releaseSocket, err = b.ClaimSocket(vhost, user); err == nil {
		err = open()
	}
	if err != nil {
		c.unclaimSocket()
		if claimed {
			b.Await(c.socket.Conn)
		}
		return err
	}
	b.Greeted(c.socket.Conn)
	connio.SetOwner(c.Out, &connio.Owner{Vhost: vhost, Evict: c.evict, MQTT: c.Protocol.IsMQTT()})
	c.partial = connio.NewPartial(c.waiting, c.Out, vhost, func() { c.interrupt(errorf(Forced, TooManyPartials)) })
	return nil
}

func (c *Conn) unclaimSocket() {
	c.partial.BeginRead(c.context, 0)
	c.partial = nil
	if c.releaseSocket != nil {
		c.releaseSocket()
		c.releaseSocket = nil
	}
}

// evict closes the socket of a slow reader, which a closing frame would reach too late.
func (c *Conn) evict(reason string) {
	c.options.Logger.Warn("closing connection", "peer", c.Peer(), "reason", reason)
	c.Go(func() { _ = c.socket.Close() })
}
