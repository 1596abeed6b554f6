package httpapi

import (
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

// Diagnostics holds the figures that only a node's own process can measure. A figure that its
// platform or release does not provide is zero.
type Diagnostics struct {
	NodeID string `json:"node_id"`
	// Clock is nil for an older release, which also reports no fsync time and no certificates.
	Clock         *Clock        `json:"clock,omitempty"`
	OpenFiles     uint64        `json:"open_files"`
	OpenFileLimit uint64        `json:"open_file_limit"`
	Syncs         uint64        `json:"syncs"`        // fsyncs of the Raft log since the process started
	SyncSeconds   float64       `json:"sync_seconds"` // their total duration
	Certificates  []Certificate `json:"certificates,omitempty"`
	// LastMinute is nil for an older release.
	LastMinute *Delays `json:"last_minute,omitempty"`
	// DifferentSettings names the access settings in which the node differs from the responding one.
	DifferentSettings []string `json:"different_settings,omitempty"`
	// OpenByDefault names the ports that are expected to need no credentials. The status warns of others.
	OpenByDefault string `json:"open_by_default,omitempty"`
	// Problems lists what only this node can observe, such as requests that wait for a shared resource.
	Problems []Problem `json:"problems,omitempty"`
}

// Delays holds a number of fsyncs, their total duration, and the time for which the process was
// paused or starved of CPU.
type Delays = nodeinfo.Delays

// Clock compares a node's wall clock with that of the responding node.
type Clock struct {
	OffsetSeconds float64 `json:"offset_seconds"` // positive if the node is ahead
	ErrorSeconds  float64 `json:"error_seconds"`  // half the round trip of the measurement
}

// Certificate is the period in which a node's certificate and the rest of its chain are valid.
type Certificate struct {
	Use       string    `json:"use"` // "clients", "client CA" or "clustering"
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	// WrongHost means that the certificate is not valid for a host that the node advertises.
	WrongHost bool `json:"wrong_host,omitempty"`
}

// diagnostics serves the figures of this node, followed by those of the members that answer.
func (a *api) diagnostics(w http.ResponseWriter, r *http.Request) {
	if a.Diagnostics == nil {
		writeError(w, http.StatusServiceUnavailable, "unavailable", "this node is not part of a cluster")
		return
	}
	all, hide := slices.Clone(a.Diagnostics(r.Context())), a.nameFilter(r)
	for i := range all {
		all[i].Problems = hide.problems(all[i].Problems)
	}
	writeJSON(w, http.StatusOK, all)
}
