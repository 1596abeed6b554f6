package server

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/admin/otlp"
)

// OTLP configures the export of spans to an OpenTelemetry collector, as protobuf over HTTP. The zero
// value disables it. It cannot be combined with Config.Broker.ExportSpan.
type OTLP struct {
	Endpoint string      `json:"-"` // an http:// or https:// URL; an empty path means /v1/traces
	Headers  http.Header `json:"-"` // sent with each request
	CAFile   string      // PEM certificates that verify the collector; "" uses the system's
	Service  string      // the spans' service.name; "" means warren
}

// Validate returns an error if the endpoint or the CA file is unusable. It contacts no server.
func (o OTLP) Validate() (err error) {
	if o.Endpoint != "" {
		_, err = otlp.NewCollector(o.Endpoint, o.Headers, o.CAFile)
	}
	return err
}

// openOTLP gives the broker an exporter of spans, if one is configured.
func (s *Server) openOTLP(c *broker.Config) error {
	o := s.config.OTLP
	if o.Endpoint == "" {
		return nil
	}
	if c.ExportSpan != nil {
		return errors.New("set only one of Config.OTLP and Config.Broker.ExportSpan")
	}
	collector, err := otlp.NewCollector(o.Endpoint, o.Headers, o.CAFile)
	if err != nil {
		return err
	}
	s.spans = otlp.New(collector, s.log)
	c.ExportSpan = s.spans.Export
	return nil
}

// runBroker runs the broker until ctx ends. The exporter stops after it, to send its last spans.
func (s *Server) runBroker(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	if s.spans != nil {
		exporting, stop := context.WithCancel(context.Background())
		defer stop()
		from := otlp.Source{Service: s.config.OTLP.Service, Node: s.node.Self().NodeID, Version: s.config.Cluster.Version,
			Cluster: s.broker.ClusterName}
		work.Go(func() { s.spans.Run(exporting, from) })
	}
	s.broker.Run(ctx)
}
