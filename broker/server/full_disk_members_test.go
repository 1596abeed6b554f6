package server_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
)

// replace adds a voter, and then removes and stops old.
func (s *smallDisks) replace(old *nodetest.Node) (added *nodetest.Node) {
	s.t.Helper()
	leader := s.Leader()
	added = s.Add(s.configure...)
	s.Await("the new voter", func() bool { return len(added.Node().Voters()) == 4 })
	if err := leader.Node().Remove(s.t.Context(), old.ID); err != nil {
		s.t.Fatal(err)
	}
	old.Stop()
	return added
}

func TestFullNodeFollowsAMemberThatItHasMissed(t *testing.T) {
	for _, change := range []string{"transfer", "crash"} {
		t.Run(change, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startSmallDisks(t, 3)
				leader, followers := s.Roles()
				full := followers[0]
				s.connect(full)
				s.leave(full, 0)
				s.awaitPaused(full)
				s.publish(2)
				added := s.replace(followers[1])
				if change == "crash" { // the new member needs the full node's vote
					leader.Kill()
				} else if err := leader.Broker().HandOver(t.Context()); err != nil {
					t.Fatal(err)
				}
				s.Await("the new member to serve", added.Serving)
				s.publisher.ExpectDepth("q", 2)
				s.drain(full, 2)
				diskOf(full).Take(0)
				s.awaitRecovery(full)
				s.publish(1)
			})
		})
	}
}
