package metrics

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

func TestRankingKeepsTheLargestQueuesWithoutFlapping(t *testing.T) {
	var r ranking
	now := time.Now()
	for _, step := range []struct {
		why    string
		after  time.Duration
		depths []int64 // by queue number
		want   []uint64
	}{
		{"the oldest win a tie", 0, []int64{0, 0, 0, 0}, []uint64{0, 1}},
		{"a backlog enters at once", time.Second, []int64{0, 0, 1000, 5000}, []uint64{2, 3}},
		{"a drained queue stays", time.Minute, []int64{0, 10, 0, 5000}, []uint64{2, 3}},
		{"a new peak renews the rank", time.Minute, []int64{0, 10, 990, 5000}, []uint64{2, 3}},
		{"it is still retained", rankRetention - time.Second, []int64{0, 10, 0, 5000}, []uint64{2, 3}},
		{"it leaves in the end", time.Second, []int64{0, 900, 0, 5000}, []uint64{1, 3}},
		{"a small lead changes nothing", time.Hour, []int64{0, 900, 950, 5000}, []uint64{1, 3}},
		{"a clear lead does", time.Second, []int64{0, 900, 1200, 5000}, []uint64{2, 3}},
		{"deleted queues leave at once", time.Second, []int64{0, 900, 0}, []uint64{1, 2}},
	} {
		var queues []*census.Queue
		for number, depth := range slices.Backward(step.depths) {
			queues = append(queues, &census.Queue{Number: uint64(number), Traffic: traffic.Values{traffic.Ready: depth}})
		}
		now = now.Add(step.after)
		chosen, omitted := r.top(now, slices.Values(queues), func(string) bool { return true }, 2)
		var got []uint64
		for _, q := range chosen {
			got = append(got, q.Number)
		}
		slices.Sort(got)
		if !slices.Equal(got, step.want) || omitted != len(queues)-2 {
			t.Errorf("%s: got %v and %d omitted, want %v", step.why, got, omitted, step.want)
		}
	}
	if len(r.peaks) != 2 {
		t.Errorf("got the peaks %v, want only those of existing queues", r.peaks)
	}
}

func TestOfflineMQTTClientsDisplaceNoBacklog(t *testing.T) {
	queues := []*census.Queue{
		{Number: 1, Name: "mqtt-subscription-offlineqos1", Traffic: traffic.Values{traffic.Ready: 900}},
		{Number: 2, Name: "mqtt-subscription-onlineqos1", Consumers: 1, Traffic: traffic.Values{traffic.Ready: 900}},
		{Number: 3, Name: "orders", Traffic: traffic.Values{traffic.Ready: 1}},
	}
	chosen, _ := new(ranking).top(time.Now(), slices.Values(queues), func(string) bool { return true }, 2)
	if chosen[0].Number != 2 || chosen[1].Number != 3 {
		t.Errorf("chose %s and %s", chosen[0].Name, chosen[1].Name)
	}
}
