package management_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

func TestOverviewKeepsTheSamplesOfEarlierLeaders(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const overview = "overview?lengths_age=600&lengths_incr=5"
		o.root.PutUser("other", "management")
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 0, nil)
		everyTenth(4*traffic.Interval, func() { ch.Put("", "q", "body") })
		o.get(overview).expect("!earlier_samples")
		o.leader.Stop()
		advance(3 * time.Second)
		f := o.get(overview)
		f.expect(fmt.Sprintf("earlier_samples.%[1]v.published~10 earlier_samples.%[1]v.backlog>50 earlier_samples.%[1]v.p99_seconds>0",
			f.number("earlier_samples.length")-1))
		o.get("overview").expect("!earlier_samples")
		observed{o.world, o.relayed.As("other")}.get(overview).expect("!earlier_samples")
	})
}
