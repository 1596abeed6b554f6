package peer

import (
	"strconv"
	"strings"
)

// A cluster ID has 16 characters. That of a new cluster is random hexadecimal digits. A recovered
// cluster's ID has the form ORIGIN-GENERATION-RANDOM, as in 3fa81c07-1-9be04: the first digits of
// the original ID, the number of recoveries, and random digits. Any two nodes can therefore tell
// from gossip or a handshake which of their clusters replaced the other.
const (
	clusterIDLen = 16
	originLen    = 8
)

// NewClusterID returns a random cluster ID.
func NewClusterID() string { return randomHex(clusterIDLen / 2) }

// parseClusterID returns the origin and generation of an ID. origin is "" if the ID is malformed.
func parseClusterID(id string) (origin string, generation uint64) {
	if len(id) != clusterIDLen {
		return "", 0
	}
	rest, recovered := strings.CutPrefix(id[originLen:], "-")
	if !recovered {
		return id[:originLen], 0
	}
	digits, _, _ := strings.Cut(rest, "-")
	generation, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return "", 0
	}
	return id[:originLen], generation
}

// Supersedes reports whether the cluster newer was recovered from the same origin as older, and
// more often. Of two clusters recovered from the same one, neither supersedes the other.
func Supersedes(newer, older string) bool {
	origin, generation := parseClusterID(newer)
	olderOrigin, olderGeneration := parseClusterID(older)
	return origin != "" && origin == olderOrigin && generation > olderGeneration
}

// RecoveredClusterID returns a new ID that supersedes the record's cluster. If another recovery has
// already superseded that cluster, the two results do not supersede each other, so recovering a
// former member by mistake cannot stop the cluster that is in use.
func (v Record) RecoveredClusterID() string {
	origin, generation := parseClusterID(v.ClusterID)
	if origin == "" {
		return NewClusterID()
	}
	_, rival := parseClusterID(v.SupersededBy)
	id := origin + "-" + strconv.FormatUint(max(generation+1, rival), 10) + "-" + NewClusterID()
	return id[:clusterIDLen]
}
