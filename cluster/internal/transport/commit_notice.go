package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Raft tells a follower of a commit with the next entry, or else after 20 to 40 ms. A follower whose
// clients read a stream gets an empty append at once instead, of which Raft knows nothing.

// commitNotices holds the pipeline of each follower. The zero value is empty. Safe for concurrent use.
type commitNotices struct {
	pipelines sync.Map // raft.ServerID to *pipeline
}

// NotifyCommit tells a follower soon that the entry with the given index and term is committed. It does
// not block, and does nothing unless this node replicates to the follower through a pipeline.
func (t *Transport) NotifyCommit(id raft.ServerID, index, term uint64) {
	if p, ok := t.notices.pipelines.Load(id); ok {
		p.(*pipeline).notice.want(index, term)
	}
}

// commitNotice is what a pipeline knows for its notices.
type commitNotice struct {
	wake chan struct{} // capacity 1
	// response receives the answer to each notice, and tells its future from Raft's.
	response raft.AppendEntriesResponse

	mu          sync.Mutex
	index, term uint64                    // of the latest call of want
	empty       raft.AppendEntriesRequest // follows the last request, and has its commit index
	unanswered  int                       // requests; a notice would only delay the one that follows them
}

func (n *commitNotice) want(index, term uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.index, n.term = index, term
	n.wakeIfDue()
}

// isDue compares the terms, because the commit of another leader says nothing about the entries that
// this one has sent. The caller holds mu.
func (n *commitNotice) isDue() bool {
	return n.unanswered == 0 && n.term == n.empty.Term && min(n.index, n.empty.PrevLogEntry) > n.empty.LeaderCommitIndex
}

func (n *commitNotice) wakeIfDue() {
	if n.isDue() {
		select {
		case n.wake <- struct{}{}:
		default:
		}
	}
}

// sending records a request of either kind.
func (n *commitNotice) sending(args *raft.AppendEntriesRequest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unanswered++
	n.empty = *args
	n.empty.Entries = nil
	if count := len(args.Entries); count > 0 {
		n.empty.PrevLogEntry, n.empty.PrevLogTerm = args.Entries[count-1].Index, args.Entries[count-1].Term
	}
}

func (n *commitNotice) answered() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unanswered--
	n.wakeIfDue()
}

// next returns the notice to send, or nil. Its commit index never exceeds the last entry sent.
func (n *commitNotice) next() *raft.AppendEntriesRequest {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isDue() {
		return nil
	}
	args := n.empty
	args.LeaderCommitIndex, n.index = min(n.index, args.PrevLogEntry), 0
	return &args
}

// sendNotices runs until the pipeline is closed.
func (p *pipeline) sendNotices() {
	for {
		select {
		case <-p.notice.wake:
		case <-p.closed:
			return
		}
		select {
		case p.sending <- struct{}{}:
		case <-p.closed:
			return
		}
		if args := p.notice.next(); args != nil {
			_, _ = p.send(args, &p.notice.response) // Raft's next append fails too
		}
		<-p.sending
	}
}
