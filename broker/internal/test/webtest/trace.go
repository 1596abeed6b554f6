package webtest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
)

// ExpectTrace traces the vhost "/" during act and for one more virtual second. Apart from plain publishes,
// each record must contain its part of want in the text "EVENT EXCHANGE/KEY: REASON".
func ExpectTrace(t *testing.T, leader *broker.Broker, q broker.FollowQuery, act func(), want ...string) {
	t.Helper()
	inspection, err := leader.Inspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	vhost, _ := inspection.Vhost("/")
	ctx, cancel := context.WithCancel(t.Context())
	var out strings.Builder
	ended := make(chan error, 1)
	go func() { ended <- inspection.Follow(ctx, broker.Client{}, vhost, q, &out) }()
	<-time.After(time.Millisecond)
	act()
	time.AfterFunc(time.Second, cancel)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(out.String()) {
		var r follow.Record
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatal(err)
		}
		if (r.Event != "published" || r.Reason != "") && r.Event != "heartbeat" {
			got = append(got, fmt.Sprintf("%s %s/%s: %s", r.Event, r.Exchange, r.RoutingKey, r.Reason))
		}
	}
	if got = got[1 : len(got)-1]; !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("the trace has %q, want %q", got, want)
	}
}
