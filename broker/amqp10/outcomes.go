package amqp10

import (
	"bytes"
	"sync"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// outcomes turns the outcomes of a session's incoming deliveries into dispositions. Equal ones that
// accumulate before the next write share a frame.
type outcomes struct {
	out     *connio.Outgoing
	channel uint16

	mu  sync.Mutex
	due []amqp10.Disposition
}

// maxDue is the number of dispositions at which they move to the write buffer, which applies backpressure.
const maxDue = 256

func (o *outcomes) add(id uint32, outcome amqp10.Value) {
	o.mu.Lock()
	n := len(o.due)
	// Some clients mishandle a range that wraps around.
	if n > 0 && id != 0 && o.due[n-1].Last.N == id-1 && bytes.Equal(o.due[n-1].State, outcome) {
		o.due[n-1].Last.N = id
	} else {
		o.due = append(o.due, amqp10.Disposition{Receiver: true, Settled: true, First: id, Last: amqp10.Some(id), State: outcome})
	}
	o.mu.Unlock()
	if n == 0 {
		o.out.Pend(o)
	} else if n >= maxDue {
		o.out.Append(o.AppendPending)
	}
}

// AppendPending implements connio.Pending.
func (o *outcomes) AppendPending(b []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.due {
		b = amqp10.AppendFrame(b, o.channel, &o.due[i])
	}
	o.due = o.due[:0]
	return b
}
