package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A follower may hold entries of an earlier leader beyond those that this one has sent, and would apply
// them if a notice's commit index covered them.
func TestCommitNoticeCoversOnlyWhatTheFollowerHas(t *testing.T) {
	for name, c := range map[string]struct {
		index, term uint64
		answered    bool
		want        uint64 // 0 for no notice
	}{
		"committed":            {11, 3, true, 11},
		"beyond what was sent": {20, 3, true, 12},
		"known":                {9, 3, true, 0},
		"of another term":      {11, 4, true, 0},
		"before the answer":    {11, 3, false, 0},
	} {
		var n commitNotice
		n.sending(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 10, PrevLogTerm: 2, LeaderCommitIndex: 9,
			Entries: []*raft.Log{{Index: 11, Term: 3}, {Index: 12, Term: 3}}})
		n.want(c.index, c.term)
		if c.answered {
			n.answered()
		}
		got := n.next()
		if (got == nil) != (c.want == 0) || n.next() != nil ||
			got != nil && (got.LeaderCommitIndex != c.want || got.PrevLogEntry != 12 || got.PrevLogTerm != 3 || len(got.Entries) > 0) {
			t.Errorf("%s: got %+v, want the commit index %d", name, got, c.want)
		}
	}
}
