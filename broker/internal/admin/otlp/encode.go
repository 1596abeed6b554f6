package otlp

import (
	"cmp"
	"slices"
	"strings"

	service "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker"
)

const (
	maxTextBytes = 512
	sampled      = 1 // the W3C trace flag
)

func texts(s *broker.Span) [6]*string {
	return [...]*string{&s.Name, &s.Vhost, &s.Destination, &s.RoutingKey, &s.MessageID, &s.Outcome}
}

// sanitize cleans a span's texts. A single invalid one would make protobuf refuse the whole batch.
func sanitize(s *broker.Span) {
	for _, text := range texts(s) {
		*text = clean(*text)
	}
}

// clean returns the start of text as valid UTF-8, without retaining the rest.
func clean(text string) string {
	return strings.ToValidUTF8(strings.Clone(text[:min(len(text), maxTextBytes)]), "\uFFFD")
}

// Source identifies the node that exports spans.
type Source struct {
	Service       string // "" means warren
	Node, Version string
	Cluster       func() string // the name can change while the node runs
}

// encode returns the request for a batch of sanitized spans.
func encode(batch []*broker.Span, from Source) []byte {
	scope := &trace.ScopeSpans{Scope: &common.InstrumentationScope{Name: "warren"}}
	for _, s := range batch {
		scope.Spans = append(scope.Spans, convert(s))
	}
	source := &resource.Resource{Attributes: []*common.KeyValue{
		attribute("service.name", clean(cmp.Or(from.Service, "warren"))), attribute("service.version", clean(from.Version)),
		attribute("service.instance.id", clean(from.Node)), attribute("warren.cluster", clean(from.Cluster()))}}
	body, _ := proto.Marshal(&service.ExportTraceServiceRequest{ // fails only for invalid UTF-8
		ResourceSpans: []*trace.ResourceSpans{{Resource: source, ScopeSpans: []*trace.ScopeSpans{scope}}}})
	return body
}

func convert(s *broker.Span) *trace.Span {
	attributes := slices.DeleteFunc([]*common.KeyValue{
		attribute("messaging.system", "rabbitmq"),
		attribute("messaging.destination.name", s.Destination),
		attribute("messaging.message.id", s.MessageID),
		attribute("messaging.rabbitmq.destination.routing_key", s.RoutingKey),
		attribute("warren.vhost", s.Vhost),
		attribute("warren.outcome", s.Outcome),
	}, func(a *common.KeyValue) bool { return a.Value.GetStringValue() == "" })
	count := &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: int64(s.DeliveryCount)}}
	end := s.Start.Add(max(s.End.Sub(s.Start), 0)) // the wall clock may have been set in between
	span := &trace.Span{TraceId: s.TraceID[:], SpanId: s.ID[:], ParentSpanId: s.Parent[:], Flags: sampled,
		Name: s.Name, Kind: trace.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: uint64(s.Start.UnixNano()), EndTimeUnixNano: uint64(end.UnixNano()),
		Attributes: append(attributes, &common.KeyValue{Key: "warren.delivery_count", Value: count})}
	if s.Failed {
		span.Status = &trace.Status{Code: trace.Status_STATUS_CODE_ERROR, Message: s.Outcome}
	}
	return span
}

func attribute(key, value string) *common.KeyValue {
	return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: value}}}
}
