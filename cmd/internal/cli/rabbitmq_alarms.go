package cli

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/config"
)

const (
	// A memory limit below leastMemoryLimit raises the alarm, although an idle node uses less. Tests
	// choose such limits because RabbitMQ always exceeds them.
	leastMemoryLimit = 64 << 20
	// Every node exceeds these limits.
	raisedMemoryLimit = 1 << 10
	raisedDiskLimit   = 1 << 53
)

// alarmSetting is what commands have made of one alarm.
type alarmSetting struct {
	limit  uint64 // bytes: the memory budget, or the least free disk space
	raised bool
}

// alarmSettings holds both alarms of a node.
type alarmSettings struct {
	memory, disk alarmSetting
	budget       uint64 // the memory limit at the start, by which the heap and the caches are sized
}

func (a *alarmSettings) change(c adminsocket.Alarm) (warnings []string) {
	setting := &a.memory
	if c.Disk {
		setting = &a.disk
	}
	switch {
	case c.Raised != nil:
		setting.raised = *c.Raised
	case c.Bytes != nil:
		setting.limit = min(*c.Bytes, raisedDiskLimit)
	case c.Share != nil:
		setting.limit = uint64(min(max(*c.Share, 0)*float64(config.TotalMemory()), raisedDiskLimit))
	}
	if a.memory.limit > a.budget+1<<20 { // settings are rounded to MiB
		warnings = append(warnings, fmt.Sprintf("the memory limit is %d MiB, with which the node started; "+
			"to raise it further, set vm_memory_high_watermark in rabbitmq.conf and restart the process", a.budget>>20))
	}
	a.memory.limit = min(a.memory.limit, a.budget)
	return warnings
}

// limits returns the arguments for Broker.SetAlarmLimits.
func (a *alarmSettings) limits() (maxMemory, minDiskFree uint64) {
	memory, disk := a.memory.limit, a.disk.limit
	if a.memory.raised || memory < min(leastMemoryLimit, a.budget) {
		memory = raisedMemoryLimit
	}
	if a.disk.raised {
		disk = raisedDiskLimit
	}
	return server.Divide(memory).Live, disk
}

// setAlarm returns when the alarm has begun or ended, if the change causes that.
func (l *localNode) setAlarm(ctx context.Context, c adminsocket.Alarm, account string) (warnings []string, err error) {
	runtime.GC() // the alarm compares the heap as of the last collection
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.running, cancel)() // a stopped node applies no limit
	l.mu.Lock()
	defer l.mu.Unlock()
	warnings = l.alarms.change(c)
	memory, disk := l.alarms.limits()
	auditLocal(l.log, "alarms.set", account, slog.Uint64("max_live_heap", memory), slog.Uint64("min_disk_free", disk))
	return warnings, l.node.Broker().SetAlarmLimits(ctx, memory, disk)
}
