package native

import (
	"fmt"
	"strings"
)

// maxHealthyLag is the number of log entries by which a healthy member may lag under load.
const maxHealthyLag = 1_000

// formerMemberReason begins the quarantine reason of a node whose cluster was recovered without it.
const formerMemberReason = "it is a former member"

// Lag returns the number of committed log entries that m has not applied yet, based on the highest
// commit index that any member reported.
func (s *ClusterStatus) Lag(m MemberStatus) uint64 {
	committed := m.AppliedIndex
	for _, other := range s.Members {
		committed = max(committed, other.CommitIndex)
	}
	return committed - m.AppliedIndex
}

// Trouble describes what is wrong with m, or returns "" if m is healthy.
func (s *ClusterStatus) Trouble(m MemberStatus) string {
	switch lag := s.Lag(m); {
	case s.tooOld(m):
		return fmt.Sprintf("is rejected: its release does not support feature level %d", s.FeatureLevel)
	case m.State == StateUnreachable:
		return "does not answer"
	case m.DiskStall != "":
		return "has a stalled disk: " + m.DiskStall
	case m.LeftBehind():
		return fmt.Sprintf("has a full disk (%d MiB free) and stores no new messages", m.DiskFree>>20)
	case m.Alarm != "" && m.StorageProblem != "":
		return fmt.Sprintf("%s (%d MiB free); %s", m.Alarm, m.DiskFree>>20, m.StorageProblem)
	case m.Alarm != "":
		return fmt.Sprintf("%s (%d MiB free)", m.Alarm, m.DiskFree>>20)
	case m.Quarantine != "":
		return "is quarantined until it has recovered from its peers: " + m.Quarantine
	case m.StorageProblem != "":
		return "has a storage problem: " + m.StorageProblem
	case m.State == StateNonvoter:
		return "is catching up and does not count towards the majority yet"
	case lag > maxHealthyLag:
		return fmt.Sprintf("is %d entries behind", lag)
	}
	return ""
}

// tooOld reports whether m last ran a release that does not support the cluster's feature level.
func (s *ClusterStatus) tooOld(m MemberStatus) bool {
	return m.Version != "" && m.SupportedFeatureLevel < s.FeatureLevel
}

// Advice returns one sentence that describes the cluster's most serious problem and its remedy, or
// "" if the cluster is healthy.
func (s *ClusterStatus) Advice() string {
	var missing, stalled, alarms, storage, behind, old, quarantined []string
	voters := 0
	for _, m := range s.Members {
		if m.ID == s.NodeID && strings.HasPrefix(m.Quarantine, formerMemberReason) {
			return fmt.Sprintf("node %s is idle because %s; move its data directory aside and restart it to join as "+
				"a new member", m.ID, m.Quarantine)
		}
		if m.State == StateQuarantined {
			quarantined = append(quarantined, m.ID)
		}
		if m.State != StateNonvoter {
			voters++
		}
		if s.tooOld(m) {
			old = append(old, m.ID)
		}
		switch trouble := s.Trouble(m); {
		case m.State == StateUnreachable:
			missing = append(missing, m.ID)
		case m.DiskStall != "":
			stalled = append(stalled, fmt.Sprintf("node '%s' %s", m.ID, trouble))
		case m.Alarm != "":
			alarms = append(alarms, fmt.Sprintf("node '%s': %s", m.ID, trouble))
		case m.LeftBehind():
			storage = append(storage, fmt.Sprintf("redundancy is reduced: node '%s' %s; free some space or enlarge "+
				"the disk, and let the node catch up before you stop another", m.ID, trouble))
		case m.StorageProblem != "":
			storage = append(storage, fmt.Sprintf("node '%s': %s", m.ID, m.StorageProblem))
		case trouble != "":
			behind = append(behind, m.ID)
		}
	}
	names := strings.Join(missing, ", ")
	tolerated := (voters - 1) / 2 // number of voters that may be down
	switch {
	case len(s.Members) == 0:
		return fmt.Sprintf("node %s is not in a cluster yet: start the other initial nodes, and check its --join "+
			"and --bootstrap-expect settings", s.NodeID)
	case len(old) > 0:
		return fmt.Sprintf("the cluster is at feature level %d and rejects older releases: upgrade %s, keeping the data directory",
			s.FeatureLevel, strings.Join(old, ", "))
	case s.Leader == "" && len(missing) > tolerated:
		return fmt.Sprintf("no leader can be elected because a majority is unreachable: start at least %d of %s, "+
			"or check that their --advertise addresses are reachable; a node with an emptied data directory does not "+
			"count, so if their data is lost for good, stop a surviving node and run warren recover on it", len(missing)-tolerated, names)
	case len(stalled) > 0:
		return strings.Join(stalled, "; ") + "; check the storage: a node resumes when its disk responds"
	case s.Leader == "" && len(missing)+len(quarantined) > tolerated:
		return fmt.Sprintf("no leader is elected, and too few nodes are healthy (quarantined: %s): start any stopped "+
			"nodes and wait a minute; if that does not help, stop all nodes, keep their data directories, and "+
			"compare them with warren recover --dry-run",
			strings.Join(quarantined, ", "))
	case s.Leader == "":
		return "there is currently no leader: wait a few seconds for an election; if none succeeds, " +
			"check that the nodes can reach each other's --raft-addr"
	case len(alarms) > 0:
		return "publishing is blocked: " + strings.Join(alarms, "; ")
	case len(missing) > 0:
		return fmt.Sprintf("%s is the leader, but there is no answer from %s: start the stopped nodes, or "+
			"restore network connectivity to them; if a node is running, its log says why it takes no part; "+
			"if it is gone for good, remove it with warren cluster remove", s.Leader, names)
	case len(storage) > 0:
		return strings.Join(storage, "; ")
	case len(behind) > 0:
		return fmt.Sprintf("%s is the leader; wait for %s to catch up before you stop another node", s.Leader, strings.Join(behind, ", "))
	}
	return ""
}

// Warnings returns the members' warnings about open ports, each as "n1, n2: text". Members with the
// same warning share a line.
func (s *ClusterStatus) Warnings() []string {
	var lines []string
	members := map[string][]string{}
	for _, m := range s.Members {
		if m.Warning == "" {
			continue
		}
		if members[m.Warning] == nil {
			lines = append(lines, m.Warning)
		}
		members[m.Warning] = append(members[m.Warning], m.ID)
	}
	for i, text := range lines {
		lines[i] = strings.Join(members[text], ", ") + ": " + text
	}
	return lines
}
