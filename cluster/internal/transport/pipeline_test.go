package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// rejectingPipeline imitates Raft's pipeline to a follower that rejects every append. It accepts a
// request only after the previous response has been read.
type rejectingPipeline struct {
	sent      chan raft.AppendFuture
	responses chan raft.AppendFuture
	closed    chan struct{}
}

type rejection struct{ raft.AppendFuture }

func (rejection) Response() *raft.AppendEntriesResponse { return &raft.AppendEntriesResponse{} }

func (r *rejectingPipeline) answer() {
	for {
		select {
		case f := <-r.sent:
			select {
			case r.responses <- f:
			case <-r.closed:
				return
			}
		case <-r.closed:
			return
		}
	}
}

func (r *rejectingPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	select {
	case r.sent <- rejection{}:
		return rejection{}, nil
	case <-r.closed:
		return nil, raft.ErrPipelineShutdown
	}
}

func (r *rejectingPipeline) Consumer() <-chan raft.AppendFuture { return r.responses }
func (r *rejectingPipeline) Close() error                       { close(r.closed); return nil }

// Like Raft, the test stops reading after the first failed response but keeps sending. The sender
// must get an error instead of blocking.
func TestFailedPipelineUnblocksSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := &rejectingPipeline{sent: make(chan raft.AppendFuture), responses: make(chan raft.AppendFuture), closed: make(chan struct{})}
		go inner.answer()
		p := newPipeline(inner, func(*raft.AppendEntriesRequest) error { return nil },
			func(*raft.AppendEntriesRequest) {}, func(raft.AppendFuture) {})
		read := make(chan struct{})
		go func() { <-p.Consumer(); close(read) }()
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range 5 {
				if _, err := p.AppendEntries(new(raft.AppendEntriesRequest), nil); err != nil {
					return
				}
			}
			t.Error("a failed pipeline accepted five requests")
		}()
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Error("the sender is blocked")
		}
		<-read
		_ = p.Close()
		<-done
	})
}
