package traffic

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"
)

var (
	epoch = time.Unix(1_700_000_000, 0)
	queue = Key{Queue, 1}
)

func at(sample int) time.Time { return epoch.Add(time.Duration(sample) * Interval) }

func (r *Recorder) sampleOne(sample int, v Values) {
	r.Sample(at(sample), func(record func(Key, *Values)) { record(queue, &v) })
}

func TestHistoryMatchesEverySample(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var r Recorder
	var past []Values
	v := Values{Publish: 1 << 40}
	for sample := range 3 * keptSamples {
		if random.IntN(3) > 0 {
			v[Publish] += random.Int64N(1000)
			v[Ready] = random.Int64N(2) * random.Int64N(1000)
		}
		past = append(past, v)
		r.sampleOne(sample, v)
		report := r.Report(at(sample), time.Time{}, v, queue)
		for _, m := range []Metric{Publish, Ready} {
			for i, p := range report.History(Span{time.Hour, Interval}, m) {
				if want := (Point{at(sample - i), past[max(sample-i, 0)][m]}); p != want {
					t.Fatalf("sample %d, point %d of metric %d: got %v, want %v", sample, i, m, p, want)
				}
			}
			if got, want := report.Rate(m), float64(v[m]-past[max(sample-1, 0)][m])/5; got != want {
				t.Fatalf("sample %d, rate of metric %d: got %v, want %v", sample, m, got, want)
			}
		}
	}
}

func TestRate(t *testing.T) {
	for name, c := range map[string]struct {
		samples       []int64
		born, elapsed time.Duration // since the first sample; born is 0 if unknown
		current       int64
		want          float64
	}{
		"no sample yet":             {nil, 0, 0, 500, 0},
		"the baseline is no change": {[]int64{500}, 0, 2 * time.Second, 520, 10},
		"a new object":              {[]int64{0, 10}, 4 * time.Second, 7 * time.Second, 30, 10},
		"a very new object":         {[]int64{0}, time.Second, 1001 * time.Millisecond, 3, 3},
		"steady traffic":            {[]int64{0, 50, 100}, time.Second, 12 * time.Second, 120, 10},
		"traffic starts":            {[]int64{7, 7}, 0, 6 * time.Second, 17, 2},
		"traffic has stopped":       {[]int64{0, 7, 7}, 0, 11 * time.Second, 7, 0},
		"current is out of date":    {[]int64{7, 7}, 0, 6 * time.Second, 0, 0},
	} {
		var r Recorder
		for i, n := range c.samples {
			r.sampleOne(i, Values{Ack: n})
		}
		var born time.Time
		if c.born > 0 {
			born = epoch.Add(c.born)
		}
		if got := r.Report(epoch.Add(c.elapsed), born, Values{Ack: c.current}, queue).Rate(Ack); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestIdleObjectsKeepNoHistory(t *testing.T) {
	var r Recorder
	r.sampleOne(0, Values{})
	if len(r.series) > 0 {
		t.Error("an unused object has a series")
	}
	const last = keptSamples + 10
	for sample := 1; sample <= last; sample++ {
		r.sampleOne(sample, Values{Publish: 1})
	}
	if changes := r.series[queue].changes; changes != nil {
		t.Errorf("%d bytes of history remain", len(changes))
	}
	if since, idle := r.Report(at(last), time.Time{}, Values{Publish: 1}, queue).IdleSince(); !idle || since != at(1) {
		t.Errorf("idle since %v (%v), want %v", since, idle, at(1))
	}
	r.Sample(at(last+1), func(func(Key, *Values)) {})
	if len(r.series) > 0 {
		t.Error("a deleted object has a series")
	}
}

func TestAccountLosesNothingWhileMetersClose(t *testing.T) {
	const meters, counts = 8, 2000
	var a Account
	var work sync.WaitGroup
	for range meters {
		m := new(Meter)
		a.Open(m)
		work.Go(func() {
			for range counts {
				m.Add(Confirm, 1)
			}
		})
		work.Go(func() { a.Close(m) })
	}
	for i, before := 0, int64(0); i < counts; i++ {
		now := a.Values()[Confirm]
		if now < before {
			t.Fatalf("the sum fell from %d to %d", before, now)
		}
		before = now
	}
	work.Wait()
	if a.Values()[Confirm] != meters*counts || len(a.open) > 0 {
		t.Errorf("the sum is %d with %d open meters", a.Values()[Confirm], len(a.open))
	}
}

// BenchmarkMessage measures all meter updates for a message that is confirmed, delivered and
// acknowledged on its own.
func BenchmarkMessage(b *testing.B) {
	var session, publisher, consumer, queue Meter
	for b.Loop() {
		session.Add(Publish, 1)
		publisher.Add(Confirm, 1)
		queue.CountDelivery(false, false)
		consumer.CountDelivery(false, false)
		queue.Add(Ack, 1)
		consumer.Add(Ack, 1)
	}
}

// BenchmarkSampleIdleQueues measures one sample of 100,000 queues that once had messages.
func BenchmarkSampleIdleQueues(b *testing.B) {
	var r Recorder
	v := Values{Publish: 1000, Deliver: 1000, Ack: 1000}
	collect := func(record func(Key, *Values)) {
		for n := range uint64(100_000) {
			record(Key{Queue, n}, &v)
		}
	}
	r.Sample(epoch, collect)
	b.ReportAllocs()
	for b.Loop() {
		r.Sample(epoch, collect)
	}
}
