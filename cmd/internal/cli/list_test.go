package cli

import (
	"strings"
	"testing"
)

func TestListMarksTheQueuesOfOfflineMQTTClients(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "", "declare", "queue", "mqtt-subscription-aqos1")
	expectOutput(t, "list queues mqtt --json", 0, `"client_offline": true`)
	if out := warren(t, "", "list", "queues"); strings.Count(out, "client-offline") != 1 {
		t.Errorf("want one queue with the flag client-offline: %s", out)
	}
}
