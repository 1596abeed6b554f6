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
