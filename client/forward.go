package client

import "context"

// A consumer must know which deliveries the application has received if it acknowledges them
// automatically, or if it keeps its position in a stream. Such a consumer passes them on through an
// unbuffered channel. It has a goroutine for that, so that reading from the network never waits for
// the application.

// forwards reports whether the consumer passes on its deliveries with a goroutine.
func (s *Consumer) forwards() bool { return s.deliveries != s.buffer }

// startForwarding must be called before the application has the consumer. The caller holds the
// connection's mu.
func (s *Consumer) startForwarding() {
	s.deliveries = make(chan *Delivery)
	s.forwarder.Go(s.forward)
}

func (s *Consumer) forward() {
	defer close(s.deliveries)
	for d := range s.buffer {
		// Copy the fields needed for settling, because the application owns d once it is received.
		own := Delivery{DeliveryTag: d.DeliveryTag, ch: d.ch, epoch: d.epoch}
		d.auto = s.autoAck
		switch received, ended := s.offer(d); {
		case received && s.autoAck:
			own.acknowledgeTaken()
		case ended:
			own.release()
			for d := range s.buffer {
				d.release()
			}
		}
	}
}

// offer waits until the application receives a delivery, the consumer ends, or the delivery is
// lost. In the last case the broker sends the message again.
func (s *Consumer) offer(d *Delivery) (received, ended bool) {
	for c := s.ch.conn; ; {
		if received, ended = s.offerOnLink(d); received || ended || s.stream.tracked() {
			return received, ended
		}
		l := c.awaitLive(context.Background(), s.ended)
		if l == nil {
			return false, true
		}
		c.mu.Lock()
		valid := d.isValid()
		c.mu.Unlock()
		if d.lost = l.dead; !valid {
			return false, false
		}
	}
}

// offerOnLink is like offer, but gives up when d.lost is closed.
func (s *Consumer) offerOnLink(d *Delivery) (received, ended bool) {
	s.stream.offering.Lock()
	defer s.stream.offering.Unlock()
	select {
	case <-d.lost: // checked first, so that no delivery follows a discarded one
		return false, false
	default:
	}
	next := d.offset + 1
	select {
	case s.deliveries <- d:
		s.stream.next.Store(next)
		return true, false
	case <-d.lost:
		return false, false
	case <-s.ended:
		return false, true
	}
}

// disconnected discards the deliveries of a stream without a cursor, after their network connection
// was lost. Once it returns, the position includes every one of them that the application receives.
func (s *Consumer) disconnected() {
	if !s.stream.tracked() {
		return
	}
	s.stream.offering.Lock()
	defer s.stream.offering.Unlock()
	s.dropAll()
}
