package dispatch

import (
	"cmp"
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Remote describes a consumer that its own node serves, from that node's copy of the stream. The
// dispatcher delivers nothing to it, and only decides when it is the active member of its group.
type Remote struct {
	Server    string // Raft's ID of the consumer's node
	Group     string // "" for none
	Partition uint32 // the stream's place in its super stream; 0 without one
	// Active says that the member may be reading: it was told to, and has not called ReleaseGroup since.
	Active bool

	displaced bool // an active member was told to stop
	counted   bool // this dispatcher has counted the subscription
}

// memberGroup holds the remote consumers that have one group name.
type memberGroup struct {
	members []*StreamReader // in joining order
	active  []*StreamReader // those with Remote.Active
}

// JoinRemote is JoinStream for a consumer that its own node serves.
func (d *Dispatcher) JoinRemote(ctx context.Context, c *Consumer, remote Remote, started func()) error {
	remote.counted = true
	d.ResumeRemote(c, remote, 0)
	count := proposer.NewSubmission(fsm.CountSubscription{Queue: d.queue.Number}, nil)
	count.Lazy = true // shares the entry of Join's barrier
	if err := d.env.System.Submit(ctx, false, count); err != nil {
		return err
	}
	return d.Join(ctx, c, started)
}

// Unsubscribed records that a consumer has left at its own request, if it was remote. A deletion that
// follows the return finds that record. A resumed consumer leaves none, because the previous leader may
// have recorded the same request, and a second record would hide another consumer.
func (d *Dispatcher) Unsubscribed(ctx context.Context, c *Consumer) error {
	if r := c.StreamReader(); r == nil || r.remote == nil || !r.remote.counted {
		return nil
	}
	_, err := d.env.System.Call(ctx, fsm.CountSubscription{Queue: d.queue.Number, Ended: true})
	return err
}

// ResumeRemote is ResumeReader for a consumer that its own node serves.
func (d *Dispatcher) ResumeRemote(c *Consumer, remote Remote, next uint64) {
	r := &StreamReader{dispatcher: d, consumer: c, remote: &remote, next: next, stopped: make(chan struct{})}
	if w := c.window; w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
	}
	c.Reader = r
}

// Group returns the name of the consumer's group, or "" if it has none.
func (r *StreamReader) Group() string {
	if r.remote == nil {
		return ""
	}
	return r.remote.Group
}

// ReportProgress records the position of a remote consumer, and what it has missed since the last call.
func (r *StreamReader) ReportProgress(next, missed uint64) {
	r.countMissed(missed)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = next
}

// ReleaseGroup records that a member has stopped reading, and that its offsets are stored.
func (r *StreamReader) ReleaseGroup() {
	d := r.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.Group() != "" {
		r.remote.Active, r.remote.displaced = false, false
		if g := d.stream.groups[r.remote.Group]; g != nil {
			g.active = withoutReader(g.active, r)
		}
		d.chooseMember(r.remote.Group)
	}
}

// addRemote and removeRemote leave the choice of the active member to their caller, who holds mu.
func (s *stream) addRemote(r *StreamReader) {
	r.remoteJoined = true
	s.servers[r.remote.Server]++
	name := r.remote.Group
	if name == "" {
		return
	}
	g := cmp.Or(s.groups[name], new(memberGroup))
	s.groups[name], g.members = g, append(g.members, r)
	if r.remote.Active {
		g.active = append(g.active, r)
	}
}

func (s *stream) removeRemote(r *StreamReader) {
	if !r.remoteJoined { // it has waited for the end of a hold
		return
	}
	server, name := r.remote.Server, r.remote.Group
	s.servers[server]--
	if s.servers[server] == 0 {
		delete(s.servers, server)
	}
	if g := s.groups[name]; g != nil {
		if g.members, g.active = withoutReader(g.members, r), withoutReader(g.active, r); len(g.members) == 0 {
			delete(s.groups, name)
		}
	}
}

func withoutReader(list []*StreamReader, r *StreamReader) []*StreamReader {
	if i := slices.Index(list, r); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// chooseMember activates the member whose turn it is, once no other may be reading. Taking the members
// by partition spreads the streams of a super stream over them. The caller holds mu.
func (d *Dispatcher) chooseMember(group string) {
	g := d.stream.groups[group]
	if g == nil || d.closed {
		return
	}
	chosen := g.members[int(g.members[0].remote.Partition)%len(g.members)]
	for _, r := range g.active {
		if r != chosen && !r.remote.displaced {
			r.remote.displaced = true
			r.consumer.reportActivity(false)
		}
	}
	if len(g.active) == 0 {
		chosen.remote.Active, g.active = true, append(g.active, chosen)
		chosen.consumer.reportActivity(true)
	}
}
