package fsm

import (
	"bytes"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// modelWindow is the model's deduplication window.
type modelWindow struct {
	on      bool // deduplicates by the header "h"
	cache   bool // deduplicates by the plugin's header instead
	size    int
	time    int64 // 0 means unlimited
	entries []modelDedupEntry
	refused uint64
}

type modelDedupEntry struct {
	value string
	at    int64
}

// Arguments that enable deduplication.
var (
	drawnOnce  = encodeTable("x-deduplication-header", "h", "x-deduplication-size", int32(2), "x-deduplication-window", int32(15))
	drawnEver  = encodeTable("x-deduplication-header", "h", "x-deduplication-window", int8(0))
	drawnPlain = encodeTable("x-deduplication-header", "h")
	drawnFresh = encodeTable("deduplication-header", "h") // a policy definition
)

func newModelWindow(arguments []byte) (w modelWindow) {
	switch arguments = withoutDefaultType(arguments); {
	case bytes.Equal(arguments, drawnOnce):
		w = modelWindow{on: true, size: 2, time: 15}
	case bytes.Equal(arguments, drawnEver):
		w = modelWindow{on: true, size: 100_000}
	case bytes.Equal(arguments, drawnPlain):
		w = modelWindow{on: true, size: 100_000, time: 600_000}
	}
	return w
}

// configure applies the arguments and the policy p, which may be nil. Turning deduplication off
// clears the window.
func (w *modelWindow) configure(arguments []byte, p *modelPolicy) {
	now := newModelWindow(arguments)
	if !now.on && p != nil && bytes.Equal(p.Definition, drawnFresh) {
		now = newModelWindow(drawnPlain)
	}
	if now.on != w.on {
		*w = now
	}
}

// value returns the message's deduplication header value.
func (w *modelWindow) value(p *Publish) (string, bool) {
	if !w.on {
		return "", false
	}
	for _, f := range table.Headers(p.Properties, nil) {
		if f.Name == map[bool]string{false: "h", true: "x-deduplication-header"}[w.cache] && f.Tag != 'V' {
			return string(f.Tag) + string(f.Value), true
		}
	}
	return "", false
}

func (m *model) checkDuplicate(w *modelWindow, p *Publish) bool {
	value, ok := w.value(p)
	if !ok || !slices.ContainsFunc(w.entries, func(h modelDedupEntry) bool { return h.value == value && (w.time == 0 || h.at+w.time > m.clock) }) {
		return false
	}
	w.refused++
	m.counters.deduplicated++
	return true
}

func (m *model) recordSeen(w *modelWindow, p *Publish) {
	if value, ok := w.value(p); ok {
		e := modelDedupEntry{value, m.clock}
		if w.cache && bytes.Contains(p.Properties, drawnTTL) {
			e.at += 500 - w.time
		}
		w.entries = append(w.entries, e)
		w.entries = w.entries[max(0, len(w.entries)-w.size):]
	}
}
