package native

import (
	"fmt"
	"strings"
)

// farBehind is how many entries a member that is well may be behind, under traffic.
const farBehind = 1_000

// Lag is how many committed entries a member has yet to apply, as far as the members' reports tell.
func (s *ClusterStatus) Lag(m MemberStatus) uint64 {
	committed := m.AppliedIndex
	for _, other := range s.Members {
		committed = max(committed, other.CommitIndex)
	}
	return committed - m.AppliedIndex
}

// Trouble says what is wrong with a member; "" when nothing is.
func (s *ClusterStatus) Trouble(m MemberStatus) string {
	switch lag := s.Lag(m); {
	case s.tooOld(m):
		return fmt.Sprintf("is refused: its release does not support feature level %d", s.FeatureLevel)
	case m.State == StateUnreachable:
		return "does not answer"
	case m.Alarm != "":
		return fmt.Sprintf("%s (%d MiB are free)", m.Alarm, m.DiskFree>>20)
	case m.Quarantine != "":
		return "is quarantined until it has recovered from the others: " + m.Quarantine
	case m.State == StateNonvoter:
		return "is catching up, and does not count towards the majority yet"
	case lag > farBehind:
		return fmt.Sprintf("is %d entries behind", lag)
	}
	return ""
}

// tooOld reports whether the member last ran a release that the cluster refuses.
func (s *ClusterStatus) tooOld(m MemberStatus) bool {
	return m.Version != "" && m.SupportedFeatureLevel < s.FeatureLevel
}

// Advice says in one sentence what is wrong with the cluster and what to do; "" when all is well.
func (s *ClusterStatus) Advice() string {
	var missing, short, behind, old []string
	voters := 0
	for _, m := range s.Members {
		if m.State != StateNonvoter {
			voters++
		}
		if s.tooOld(m) {
			old = append(old, m.ID)
		}
		switch trouble := s.Trouble(m); {
		case m.State == StateUnreachable:
			missing = append(missing, m.ID)
		case m.Alarm != "":
			short = append(short, fmt.Sprintf("node '%s': %s", m.ID, trouble))
		case trouble != "":
			behind = append(behind, m.ID)
		}
	}
	names := strings.Join(missing, ", ")
	bearable := (voters - 1) / 2 // so many may be missing
	switch {
	case len(s.Members) == 0:
		return fmt.Sprintf("node %s belongs to no cluster yet: start those that it is to form one with, and check its --join and --bootstrap-expect", s.NodeID)
	case len(old) > 0:
		return fmt.Sprintf("the cluster is at feature level %d and refuses older releases: upgrade %s, keeping the data directory",
			s.FeatureLevel, strings.Join(old, ", "))
	case s.Leader == "" && len(missing) > bearable:
		return fmt.Sprintf("nobody can lead, since a majority of the nodes does not answer: start at least %d of %s, or mend the network to them",
			len(missing)-bearable, names)
	case s.Leader == "":
		return "nobody leads at this moment: wait some seconds for an election; if none comes, check that the nodes reach each other's --raft-addr"
	case len(short) > 0:
		return "publishes are held up: " + strings.Join(short, "; ")
	case len(missing) > 0:
		return fmt.Sprintf("%s leads, but there is no answer from %s: start what does not run, or mend the network to it", s.Leader, names)
	case len(behind) > 0:
		return fmt.Sprintf("%s leads, and %s will have caught up in a while: wait before you stop another node", s.Leader, strings.Join(behind, ", "))
	}
	return ""
}
