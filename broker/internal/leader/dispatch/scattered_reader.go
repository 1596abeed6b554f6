package dispatch

import (
	"bytes"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// scatteredReader is the read-ahead of a queue with a fair-key. The next turns are spread over the
// queue, so reading many together saves decoding its index and reading its files for each.
type scatteredReader struct {
	sequences []uint64      // ascending
	messages  []fsm.Message // for each sequence; zero once it is removed
	used      int           // messages that were removed
	missed    int           // turns of other messages
}

// find returns a message that was read ahead, or nil.
func (r *scatteredReader) find(sequence uint64) *fsm.Message {
	if i, ok := slices.BinarySearch(r.sequences, sequence); ok && r.messages[i].Sequence != 0 {
		return &r.messages[i]
	}
	return nil
}

func (r *scatteredReader) remove(sequence uint64) {
	if m := r.find(sequence); m != nil {
		*m = fsm.Message{}
		r.used++
	}
}

// readTurn is reread for the message whose turn it is. It reads ahead up to twice as many messages as
// were used of the last read. The caller holds mu.
func (d *Dispatcher) readTurn(sequence uint64) (m fsm.Message, live bool, err error) {
	f := d.fair
	r := &f.ahead
	if found := r.find(sequence); found != nil {
		return *found, true, nil
	}
	// A few new keys or requeues are no reason to discard the other messages.
	r.missed++
	if f.largest > connio.LargeBody || r.missed < (len(r.messages)-r.used)/8 {
		return d.reread(sequence)
	}
	next, _ := f.Predict(min(2*r.used+1, scatteredBytes/(f.largest+messageBytes)), true, d.age(), d.lead())
	slices.Sort(next)
	clear(r.messages)
	list, err := d.env.Machine.ReadEach(d.queue.Number, next, scatteredBytes, r.messages[:0])
	if *r = (scatteredReader{sequences: next[:0]}); err == nil { // reread handles any error
		r.messages = list
	}
	for i := range r.messages {
		m := &r.messages[i]
		r.sequences = append(r.sequences, m.Sequence)
		if len(r.messages) > 1 { // each would keep the whole buffer of its read
			m.Exchange, m.RoutingKey = strings.Clone(m.Exchange), strings.Clone(m.RoutingKey)
			m.Properties, m.Body = bytes.Clone(m.Properties), bytes.Clone(m.Body)
		}
	}
	if found := r.find(sequence); found != nil {
		return *found, true, nil
	}
	return d.reread(sequence)
}
