package cluster_test

import (
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// transferTest is a cluster in which one follower has begun to receive a snapshot.
type transferTest struct {
	*simulation
	sender, receiver *machine
	others           []*machine
	directory        string // of the unfinished snapshot
}

// transferEntries is the number of entries of 128 KiB in the snapshot, which takes 5 s to send.
const transferEntries = 40

func duringTransfer(t *testing.T, size int, test func(*testing.T, *transferTest)) {
	synctest.Test(t, func(t *testing.T) {
		s := &transferTest{simulation: newSimulationOf(t, size, 256<<10)}
		defer s.close()
		leader, followers := s.settle()
		s.sender, s.receiver, s.others = leader, followers[0], followers[1:]
		s.crash(s.receiver)
		<-time.After(time.Second)
		for i := range transferEntries {
			if err := s.put(leader, strings.Repeat("x", 128<<10)); err != nil {
				t.Fatal(err)
			}
			if i >= transferEntries-2 { // the log is kept from the older of two snapshots on
				<-time.After(100 * time.Millisecond)
				for _, m := range append([]*machine{leader}, s.others...) {
					_ = m.node.Snapshot() // fails if the node has just taken one
				}
			}
		}
		s.start(s.receiver)
		s.await("the transfer to begin", func() bool {
			s.directory = s.unfinished()
			return s.directory != ""
		})
		test(t, s)
	})
}

func (s *transferTest) unfinished() string {
	names, _ := s.receiver.disk.ReadDir("/data/snapshots")
	for _, name := range names {
		if path.Ext(name) == ".tmp" {
			return name
		}
	}
	return ""
}

// await allows less virtual time than both the rate limit and the timeout of a read would take.
func (s *transferTest) await(what string, done func() bool) {
	s.t.Helper()
	for end := time.Now().Add(4 * time.Second); !done(); <-time.After(10 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (s *transferTest) installed() bool { return len(s.receiver.fsm.all()) >= transferEntries }

func TestSnapshotThatTheMajorityNeedsIsNotDelayed(t *testing.T) {
	for name, fail := range map[string]func(*transferTest){
		"leader silent":    func(s *transferTest) { s.net.Isolate(s.sender.name, s.names()...) },
		"leader crashed":   func(s *transferTest) { s.crash(s.sender) },
		"leader replaced":  func(s *transferTest) { _ = s.sender.node.TransferLeadership(s.t.Context()) },
		"follower crashed": func(s *transferTest) { s.crash(s.others[0]) },
		"follower answers only heartbeats": func(s *transferTest) {
			s.others[0].syncDelay.Store(int64(10 * time.Second))
			s.sender.node.Propose([]byte("a"), func(error) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			duringTransfer(t, 3, func(t *testing.T, s *transferTest) {
				fail(s)
				s.await("the snapshot to be installed", s.installed)
				s.others[0].syncDelay.Store(0)
				if err := s.put(s.leader(), "b"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestHealthyTransferContinuesAtItsRate(t *testing.T) {
	for name, disturb := range map[string]func(*transferTest){
		"brief outage":                   func(s *transferTest) { s.net.Cut(s.sender.name, s.receiver.name) },
		"another node runs for election": func(s *transferTest) { s.net.Cut(s.sender.name, s.others[0].name) },
	} {
		t.Run(name, func(t *testing.T) {
			duringTransfer(t, 5, func(t *testing.T, s *transferTest) {
				disturb(s)
				<-time.After(3 * time.Second)
				if now := s.unfinished(); now != s.directory {
					t.Errorf("the unfinished snapshot is %q, want %q", now, s.directory)
				}
				if id := s.sender.node.AwaitedSnapshot(t.Context()); id != "" {
					t.Errorf("the leader waits for %s, although it has a majority", id)
				}
				s.net.Heal()
				<-time.After(2 * time.Second)
				s.await("the snapshot to be installed", s.installed)
			})
		})
	}
}
