package cli

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestExportWarnsOfNegativeDeliveryLimits(t *testing.T) {
	var p portability
	if err := json.Unmarshal([]byte(`{"policies": [{"name": "p", "definition": {"delivery-limit": -1}}], "queues": [
		{"name": "q", "arguments": {"x-delivery-limit": -1}}, {"name": "r", "arguments": {"x-delivery-limit": 5}}]}`), &p); err != nil {
		t.Fatal(err)
	}
	if got := p.warnings(); len(got) != 1 || !strings.HasPrefix(got[0], "RabbitMQ 3") || !strings.HasSuffix(got[0], `: "p", "q"`) {
		t.Errorf("got the warnings %q", got)
	}
}

func TestExportWarnsOfTheKeysOfWorkQueues(t *testing.T) {
	for key := range strings.FieldsSeq("delivery-rate max-unacked fair-key delivery-rate-per-key max-unacked-per-key deliver-at-header") {
		p := portability{Policies: []portableEntry{{Name: "p", Definition: map[string]json.RawMessage{key: nil}}}}
		if got := p.warnings(); len(got) != 1 || !strings.Contains(got[0], "only Warren has") {
			t.Errorf("%s: got the warnings %q", key, got)
		}
	}
}
