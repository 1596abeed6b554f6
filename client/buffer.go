package client

import (
	"fmt"

	"github.com/warrenmq/warren/protocol/native"
)

// push buffers a delivery without blocking. The goroutine that reads from the network calls it.
func (s *Consumer) push(d *Delivery) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.ended: // the consumer ended after the caller looked it up
		d.release()
		return nil
	default:
	}
	s.pushed.Store(d.DeliveryTag)
	select {
	case s.buffer <- d:
		return nil
	default:
		return fmt.Errorf("%w: deliveries to consumer %s exceed its prefetch", ErrProtocol, s.Tag())
	}
}

// takeBuffered empties the buffer.
func (s *Consumer) takeBuffered() (list []*Delivery) {
	for {
		select {
		case d, ok := <-s.buffer:
			if ok {
				list = append(list, d)
				continue
			}
		default:
		}
		return list
	}
}

// dropAll discards the buffered deliveries, which the broker requeues.
func (s *Consumer) dropAll() {
	list := s.takeBuffered()
	s.ch.conn.mu.Lock()
	defer s.ch.conn.mu.Unlock()
	for _, d := range list {
		if d.epoch >= s.ch.since {
			s.ch.held.remove(d.DeliveryTag)
		}
	}
}

// dropLost discards the buffered deliveries that a reconnection has lost. A cancelled consumer keeps
// them, because its buffer is closed.
func (s *Consumer) dropLost() {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.ended:
		return
	default:
	}
	list := s.takeBuffered()
	s.ch.conn.mu.Lock()
	defer s.ch.conn.mu.Unlock()
	for _, d := range list {
		if e := s.ch.held.find(d.DeliveryTag); e != nil && e.fate == native.HeldKept {
			s.buffer <- d
		} else {
			s.ch.held.remove(d.DeliveryTag)
		}
	}
}
