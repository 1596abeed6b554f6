package otlp

import (
	"maps"
	"testing"

	service "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"
)

func TestResourceNamesServiceAndCluster(t *testing.T) {
	for given, name := range map[string]string{"": "warren", "broker": "broker"} {
		var request service.ExportTraceServiceRequest
		from := Source{Service: given, Node: "n1", Version: "1.0", Cluster: func() string { return "east\xff" }}
		if err := proto.Unmarshal(encode(nil, from), &request); err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for _, a := range request.ResourceSpans[0].Resource.Attributes {
			got[a.Key] = a.Value.GetStringValue()
		}
		want := map[string]string{"service.name": name, "service.version": "1.0", "service.instance.id": "n1",
			"warren.cluster": "east\uFFFD"}
		if !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
