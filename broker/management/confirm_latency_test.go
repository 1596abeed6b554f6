package management_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func TestConfirmLatencyIsWhatAPublisherWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := webtest.Start(t)
		leader, _ := c.Roles()
		client := c.Client("127.0.0.1", leader).As(webtest.Root)
		client.Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
		time.Sleep(10 * time.Second)
		client.Expect("GET", "/api/confirm-latency", "", 200, `"samples":[]`)

		const latency = 10 * time.Millisecond
		c.Net.Delay(latency)
		for range 3 {
			client.Must("POST", "/api/exchanges/%2F/amq.default/publish",
				`{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{"delivery_mode":2}}`)
		}
		time.Sleep(5 * time.Second)
		var history struct {
			Samples []struct {
				Count int
				P50   float64 `json:"p50_seconds"`
			}
		}
		if err := json.Unmarshal([]byte(client.Must("GET", "/api/confirm-latency", "").Body), &history); err != nil {
			t.Fatal(err)
		}
		count, roundTrip := 0, 2*latency.Seconds()
		for _, s := range history.Samples {
			count += s.Count
			if s.P50 < 0.95*roundTrip || s.P50 > 2.1*roundTrip {
				t.Errorf("p50 is %v s with a round trip of %v s to the followers", s.P50, roundTrip)
			}
		}
		if count != 3 {
			t.Errorf("the samples count %d publishes, want 3", count)
		}
	})
}
