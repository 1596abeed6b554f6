package chaos

import (
	"github.com/warrenmq/warren/broker/history"
)

// Result holds the results that all kinds of run share.
type Result struct {
	Seed       uint64         `json:"seed"`
	Seconds    float64        `json:"seconds"`
	Network    string         `json:"network,omitempty"` // empty when testing an existing cluster
	TLS        bool           `json:"tls,omitempty"`     // the cluster required TLS and a login
	Counts     history.Counts `json:"counts"`
	Violations []string       `json:"violations"`
	// Dir is the directory with the history and the nodes' data and logs. It is set only after a
	// violation or an error.
	Dir string `json:"dir,omitempty"`
}

// Report is the result of Run.
type Report struct {
	Result
	Faults map[string]int `json:"faults"`
	// FirstDelivery is how long new consumers waited for a ready message while no fault was active.
	FirstDelivery Summary `json:"first_delivery"`
	// Stall is the longest gap between confirms in each fault that took down or partitioned
	// one node of a healthy cluster.
	Stall Summary `json:"standstill"`
	// Survival is nil for a Target, and for a cluster whose connections are not resumable.
	Survival *Survival `json:"survival,omitempty"`
	// Streams is empty for a Target, and for a cluster whose feature level has no streams.
	Streams []StreamCounts `json:"streams,omitempty"`
}

// FailoverReport is the result of Failover.
type FailoverReport struct {
	Result
	Kills int   `json:"kills"`
	Gaps  []Gap `json:"gaps"`
}

// AbuseReport is the result of Abuse.
type AbuseReport struct {
	Result
	Attacks map[string]int64 `json:"attacks"`
	Gaps    []Gap            `json:"gaps"`
}

// Gap summarizes the longest time that the clients of one protocol waited between confirms or
// between deliveries. Each client contributes one sample per leader kill, or a single sample in a
// bad-input run.
type Gap struct {
	Protocol string `json:"protocol"`
	Event    string `json:"what"`
	Summary
}
