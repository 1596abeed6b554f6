package nodeinfo

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/cluster"
)

// Report describes a running node. Nodes exchange it as JSON, so its keys must keep their meaning.
type Report struct {
	PID       int           `json:"pid"`
	Uptime    time.Duration `json:"uptime"`
	Listeners []Listener    `json:"listeners"`
	Figures   Figures       `json:"figures"`
	// Rates holds the change per second of each figure that varies, over the last few seconds or
	// since the previous report.
	Rates  map[string]float32 `json:"rates"`
	Memory Figures            `json:"memory"` // bytes by use; their sum is the figure mem_used

	// Older releases omit these three.
	Time        time.Time  `json:"time,omitzero"`          // the node's wall clock
	SyncSeconds float64    `json:"sync_seconds,omitempty"` // total duration of the figure io_sync_count
	Validity    []Validity `json:"validity,omitempty"`

	// Access holds a short digest of each access setting that all nodes should share, by the name of
	// its flag. Older releases omit it.
	Access map[string]uint16 `json:"access,omitempty"`

	// OpenByDefault names the ports that are expected to need no credentials. Older releases omit it.
	OpenByDefault string `json:"open_by_default,omitempty"`

	// Problems lists what only this node can observe, the most important first. Older releases omit it.
	Problems []Problem `json:"problems,omitempty"`

	// Recent covers the last minute. Older releases omit it.
	Recent *Delays `json:"recent,omitempty"`

	// Traffic is the latest sample of a leader. Followers and older releases omit it.
	Traffic traffic.Summary `json:"traffic,omitzero"`

	// Drained means that the node has closed its messaging ports on request. Older releases omit it.
	Drained bool `json:"drained,omitempty"`

	// Collect sets ClockOffset to how far Time is ahead of the local clock, within ClockError.
	ClockOffset, ClockError time.Duration `json:"-"`
}

// Problem is an entry for /v1/problems and `warren doctor`, such as requests that wait for a shared
// resource. Its texts quote every name with %q, and nothing else; see HideNames.
type Problem struct {
	Summary string `json:"summary"`
	Advice  string `json:"advice"`
	Runbook string `json:"runbook,omitempty"` // an anchor in docs/runbook.md
	Node    string `json:"node,omitempty"`    // the ID of the affected node; "" for the reporting one

	Critical bool `json:"critical,omitempty"` // it stops all clients; otherwise it is a warning
}

// Validity is the period in which a certificate chain is valid. It holds no names, because a report
// must fit in cluster.MaxDescription.
type Validity struct {
	Use       string    `json:"use"`
	NotBefore time.Time `json:"from"`
	NotAfter  time.Time `json:"to"`
	WrongHost bool      `json:"wrong_host,omitempty"` // not valid for an advertised host
}

// Figures holds numbers under their names in RabbitMQ's management API. A number that the platform
// cannot measure is absent.
type Figures map[string]uint64

// Listener is a protocol that a node serves on a port.
type Listener struct {
	Protocol string `json:"protocol"`
	Address  string `json:"address"`         // as advertised
	Bound    string `json:"bound,omitempty"` // the socket's own address, if it is known
	TLS      bool   `json:"tls,omitempty"`
}

// The values of Listener.Protocol. All but Native are RabbitMQ's.
const (
	AMQP       = "amqp"
	AMQPS      = "amqp/ssl"
	MQTT       = "mqtt"
	MQTTS      = "mqtt/ssl"
	STOMP      = "stomp"
	STOMPS     = "stomp/ssl"
	Stream     = "stream"
	Streams    = "stream/ssl"
	Native     = "warren"
	HTTP       = "http"
	HTTPS      = "https"
	Metrics    = "http/prometheus"
	MetricsTLS = "https/prometheus"
	Clustering = "clustering"
)

// Certificate is a TLS certificate that a node depends on.
type Certificate struct {
	Use     string // what the node uses it for
	Subject string
	Expires time.Time
}

// Advertised returns the listeners that are known from a member's gossip.
func Advertised(m cluster.Member) (list []Listener) {
	for _, l := range []Listener{{Protocol: AMQP, Address: m.Clients.AMQP}, {Protocol: Native, Address: m.Clients.Native},
		{Protocol: HTTP, Address: m.Clients.HTTP}, {Protocol: Clustering, Address: m.Raft}} {
		if l.Address != "" {
			list = append(list, l)
		}
	}
	return list
}

// Encode returns the report in the form that Collect reads.
func (r Report) Encode() []byte { return r.fit() }

func (r Report) marshal() []byte {
	data, _ := json.Marshal(r) // cannot fail: the rates are finite
	return data
}

// Cluster reaches the other nodes. *cluster.Node implements it.
type Cluster interface {
	Self() cluster.Member
	Members() []cluster.Member
	Describe(ctx context.Context, server string) ([]byte, error)
}

// Collect returns the reports of the other members that answer before ctx ends, by node ID. The
// report of an older release has only the advertised listeners.
func Collect(ctx context.Context, c Cluster) map[string]Report {
	var mu sync.Mutex
	var work sync.WaitGroup
	reports := map[string]Report{}
	for _, m := range c.Members() {
		if m.Server == c.Self().Server {
			continue
		}
		work.Go(func() {
			asked := time.Now()
			data, err := c.Describe(ctx, m.Server)
			halfTrip := time.Since(asked) / 2
			if err != nil && !errors.Is(err, errors.ErrUnsupported) {
				return
			}
			var r Report
			if json.Unmarshal(data, &r) != nil {
				r = Report{Listeners: Advertised(m)}
			}
			if !r.Time.IsZero() {
				r.ClockOffset, r.ClockError = r.Time.Sub(asked.Add(halfTrip)), halfTrip
			}
			mu.Lock()
			defer mu.Unlock()
			reports[m.NodeID] = r
		})
	}
	work.Wait()
	return reports
}
