package clients

import "github.com/warrenmq/warren/fsm/internal/command"

// Image is a Table in a snapshot. Its encoded fields, and those of its rows, never change.
type Image struct {
	Records []recordImage // sorted by session
}

type recordImage struct {
	Term, Number uint64
	Verifier     []byte
	Sources      []sourceImage // sorted by queue
}

type sourceImage struct {
	Queue        uint64
	Key          []byte
	Fence, Order uint64
	Exclusive    bool
	Kept         [][2]uint64 // sequence and requeues
}

// Image returns the view's encoding.
func (v View) Image() (i Image) {
	for _, c := range v.Sorted() {
		r := recordImage{Term: c.Session.Term, Number: c.Session.Number, Verifier: c.Verifier}
		for _, s := range c.Put {
			source := sourceImage{Queue: s.Queue, Key: s.Key, Fence: s.Fence, Order: s.Order, Exclusive: s.Exclusive}
			for _, k := range s.Kept {
				source.Kept = append(source.Kept, [2]uint64{k.Sequence, uint64(k.Requeues)})
			}
			r.Sources = append(r.Sources, source)
		}
		i.Records = append(i.Records, r)
	}
	return i
}

// Load adds the records of an image.
func (t *Table) Load(i *Image) {
	for _, r := range i.Records {
		c := command.RecordClient{Session: command.Session{Term: r.Term, Number: r.Number}, Verifier: r.Verifier}
		for _, s := range r.Sources {
			source := command.Source{Queue: s.Queue, Key: s.Key, Fence: s.Fence, Order: s.Order, Exclusive: s.Exclusive}
			for _, k := range s.Kept {
				source.Kept = append(source.Kept, command.KeptDelivery{Sequence: k[0], Requeues: uint32(k[1])})
			}
			c.Put = append(c.Put, source)
		}
		t.Apply(&c)
	}
}
