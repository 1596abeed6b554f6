package broker

import (
	"fmt"
	"time"
)

const (
	// diskResumeDivisor sets the hysteresis of the disk alarm: it clears when the free space
	// exceeds the watermark by this fraction. The margin is large because each snapshot temporarily
	// uses space.
	diskResumeDivisor = 4
	// maxDiskRate is the assumed maximum rate at which a disk fills, in bytes per second. It
	// determines how soon the free space is checked again.
	maxDiskRate      = 1 << 30
	minCheckInterval = 5 * time.Millisecond
)

// addDisk adds the disk watermark to the pressure. blocked says whether the disk alarm is already
// raised.
func (l *pressure) addDisk(w *Watermarks, blocked bool) {
	if w.DiskFree == nil || w.MinDiskFree == 0 {
		return
	}
	free, err := w.DiskFree()
	if err != nil {
		return
	}
	minFree := w.MinDiskFree
	if blocked {
		minFree += minFree / diskResumeDivisor
	}
	left := free - min(free, minFree)
	if l.interval = watermarkInterval; left > 0 && left < maxDiskRate {
		l.interval = min(l.interval, max(time.Duration(left)*time.Second/maxDiskRate, minCheckInterval))
	}
	if left < w.MinDiskFree {
		if !l.near || left < l.headroom {
			l.headroom = left
		}
		l.near, l.nearDisk = true, true
	}
	if free >= minFree {
		return
	}
	l.reason = fmt.Sprintf("the disk has less than %d MiB free; consume messages, free up space or enlarge the disk", w.MinDiskFree>>20)
	l.low = shortOf(l.low != "", true)
}

// shortOf says of what, in RabbitMQ's words.
func shortOf(memory, disk bool) string {
	switch {
	case memory && disk:
		return lowMemory + " & disk"
	case memory:
		return lowMemory
	case disk:
		return lowDisk
	}
	return ""
}

const (
	lowMemory = "low on memory"
	lowDisk   = "low on disk"
)
