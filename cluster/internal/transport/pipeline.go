package transport

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// AppendEntriesPipeline wraps Raft's pipeline to avoid a deadlock. Raft stops reading responses
// after the first unsuccessful one, while its sender may be waiting for a slot that only reading a
// response frees. The sender would never notice the failure, and the follower would get heartbeats
// but no entries for the rest of the term.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.replication.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	pace := newFollowerPace()
	wait := func(sent *raft.AppendEntriesRequest) { t.pacing.wait(pace, sent) }
	p := newPipeline(inner, t.prepareAppend, wait, func(f raft.AppendFuture) {
		if f.Error() == nil {
			t.recordAnswer(id, f.Start(), f.Request(), f.Response())
		}
		if f.Response().Success {
			t.pacing.answered(pace, f.Request())
		} else {
			pace.wake()
		}
	})
	t.notices.pipelines.Store(id, p)
	p.forget = func() { t.notices.pipelines.CompareAndDelete(id, p) }
	return p, nil
}

// pipeline forwards responses up to and including the first failure and discards the rest, so that
// the sender never blocks for long.
type pipeline struct {
	raft.AppendPipeline
	prepare   func(*raft.AppendEntriesRequest) error // called before a request is sent
	wait      func(*raft.AppendEntriesRequest)       // called after a request was sent
	observe   func(raft.AppendFuture)                // called with each response that is forwarded
	failed    atomic.Bool
	responses chan raft.AppendFuture
	closed    chan struct{} // closed by Close, which Raft calls once
	work      sync.WaitGroup
	forget    func() // called by Close

	notice  commitNotice
	sending chan struct{} // has an element while a request or a notice is sent
}

func newPipeline(inner raft.AppendPipeline, prepare func(*raft.AppendEntriesRequest) error,
	wait func(*raft.AppendEntriesRequest), observe func(raft.AppendFuture)) *pipeline {
	p := &pipeline{AppendPipeline: inner, prepare: prepare, wait: wait, observe: observe,
		responses: make(chan raft.AppendFuture), closed: make(chan struct{}), forget: func() {},
		notice: commitNotice{wake: make(chan struct{}, 1)}, sending: make(chan struct{}, 1)}
	p.work.Go(p.forwardResponses)
	p.work.Go(p.sendNotices)
	return p
}

func (p *pipeline) forwardResponses() {
	for {
		var f raft.AppendFuture
		select {
		case f = <-p.AppendPipeline.Consumer():
		case <-p.closed:
			return
		}
		isNotice := f.Response() == &p.notice.response
		if p.failed.Load() || isNotice {
			p.notice.answered()
			continue
		}
		p.observe(f)
		if !f.Response().Success {
			p.failed.Store(true)
		}
		p.notice.answered()
		select {
		case p.responses <- f:
		case <-p.closed:
			return
		}
	}
}

// AppendEntries sends a request. It fails once any response has been unsuccessful.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sending <- struct{}{}
	future, err := p.send(args, resp)
	<-p.sending
	if err == nil {
		p.wait(args)
	}
	return future, err
}

func (p *pipeline) send(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.failed.Load() {
		return nil, raft.ErrPipelineShutdown
	}
	if err := p.prepare(args); err != nil {
		return nil, err
	}
	p.notice.sending(args)
	return p.AppendPipeline.AppendEntries(args, resp)
}

// Consumer returns the channel of responses.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close ends the pipeline and waits for its goroutines.
func (p *pipeline) Close() error {
	err := p.AppendPipeline.Close()
	close(p.closed)
	p.work.Wait()
	p.forget()
	return err
}
