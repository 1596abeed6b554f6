package metering

import (
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// openPeriod is the part of the history that later samples still extend.
type openPeriod struct {
	id        uint64 // 0 until it is recorded
	began     time.Time
	intervals int
}

// recordPeriod extends the history to the sample at time now. Recording every sample, and not only
// complete periods, lets the other nodes keep what happened just before this one failed.
func (s *Sampler) recordPeriod(now time.Time) {
	open := &s.period
	if open.began.IsZero() {
		open.began = now
		return
	}
	open.intervals++
	p := traffic.Period{Term: s.Term, ID: open.id, End: now.UnixMilli(), Length: now.Sub(open.began),
		Total: s.totalRow(traffic.Key{Kind: traffic.Total})}
	var vhosts []traffic.Row
	var queues [][]traffic.Row
	for _, vhost := range s.Machine.Vhosts() {
		if row := s.totalRow(traffic.Key{Kind: traffic.Vhost, Number: vhost.Number}); !row.IsIdle() {
			vhosts = append(vhosts, row)
		}
		queues = append(queues, s.queueRows(vhost.Number))
	}
	p.Vhosts, p.Queues = traffic.SelectRows(traffic.MaxVhostRows, vhosts), traffic.SelectRows(traffic.MaxQueueRows, queues...)
	for i := range p.Queues.List {
		if row := &p.Queues.List[i]; row.Ready > 0 {
			row.AgeSeconds = uint32(min(s.Queues.MeasureAge(row.Number)/time.Second, math.MaxUint32))
		}
	}
	if open.id = s.History.Record(p); p.Length >= traffic.PeriodLength-traffic.Interval/2 {
		*open = openPeriod{began: now}
	}
}

// totalRow describes a vhost or the cluster. The messages of streams are no backlog.
func (s *Sampler) totalRow(key traffic.Key) traffic.Row {
	row := s.Recorder.Row(key, s.period.intervals)
	row.Ready = s.Recorder.Row(traffic.Key{Kind: traffic.Backlog, Number: key.Number}, s.period.intervals).Ready
	return row
}

func (s *Sampler) queueRows(vhost uint64) (rows []traffic.Row) {
	s.Machine.ScanQueues(vhost, func(q fsm.QueueTraffic) {
		if row := s.Recorder.Row(traffic.Key{Kind: traffic.Queue, Number: q.Number}, s.period.intervals); !row.IsIdle() {
			rows = append(rows, row)
		}
	})
	return rows
}
