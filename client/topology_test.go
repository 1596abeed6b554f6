package client

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

// abandonAll ends n consumers, each of its own bound auto-delete queue, as Connection.Close does.
func abandonAll(n int) *Connection {
	c := &Connection{link: &link{wake: make(chan struct{}, 1)}}
	ch := &Channel{conn: c, consumers: map[string]*Consumer{}}
	c.channels = map[uint32]*Channel{1: ch}
	for i := range n {
		name := strconv.Itoa(i)
		c.topology.addBinding(&native.Binding{DestinationKind: native.ToQueue, Destination: name, Exchange: "x"})
		c.topology.queues[name] = declaredQueue{QueueDeclare: native.QueueDeclare{Name: name, AutoDelete: true}}
		c.topology.countConsumers(name, 1)
		ch.consumers[name] = &Consumer{ch: ch, confirmed: true, request: native.Consume{ConsumerTag: name, Queue: name}}
	}
	for _, s := range c.consumers() {
		s.abandon()
	}
	for rid := range c.lastRID + 1 {
		c.link.cancelAnswered(rid)
	}
	return c
}

func TestEndedConsumersLeaveNoRecords(t *testing.T) {
	c := abandonAll(100)
	top, abandoned := c.topology, c.link.abandoned
	left := [...]int{len(top.queues), len(top.bindings), len(top.bindingsAt), len(top.consumers),
		len(abandoned.byName), len(abandoned.byCancel)}
	if left != [len(left)]int{} {
		t.Errorf("records left: %v", left)
	}
}

func TestDeletedExchangeLosesBindingsInBothDirections(t *testing.T) {
	var top topology
	kept := native.Binding{DestinationKind: native.ToQueue, Destination: "x", Exchange: "y"}
	for _, b := range []native.Binding{kept,
		{DestinationKind: native.ToQueue, Destination: "q", Exchange: "x"},
		{DestinationKind: native.ToExchange, Destination: "x", Exchange: "y"},
		{DestinationKind: native.ToExchange, Destination: "x", Exchange: "x"},
	} {
		top.addBinding(&b)
	}
	top.forget(native.ToExchange, "x")
	if _, ok := top.bindings[bindingName(&kept)]; !ok || len(top.bindings) != 1 || len(top.bindingsAt) != 2 {
		t.Errorf("got the bindings %v and the index %v", top.bindings, top.bindingsAt)
	}
}

func BenchmarkAbandonConsumers(b *testing.B) {
	for _, n := range []int{5000, 50_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				abandonAll(n)
			}
		})
	}
}
