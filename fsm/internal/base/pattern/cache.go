package pattern

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// Cache keeps the most recent results of Compile, so that a pattern can be compiled before a lock
// is taken. The zero value is empty. Safe for concurrent use.
type Cache struct {
	short, long ring // separate, so that ordinary patterns evict no slow one
}

type ring struct {
	next    atomic.Uint32
	entries [8]atomic.Pointer[cached]
}

type cached struct {
	text    string
	pattern *Pattern
	err     error
}

// Compile returns what the function Compile returns.
func (c *Cache) Compile(text string) (*Pattern, error) {
	if len(text) > MaxLargeSize {
		return Compile(text)
	}
	if len(text) > MaxBytes {
		return c.long.compile(text)
	}
	return c.short.compile(text)
}

func (c *ring) compile(text string) (*Pattern, error) {
	for i := range c.entries {
		if e := c.entries[i].Load(); e != nil && e.text == text {
			return e.pattern, e.err
		}
	}
	e := &cached{text: strings.Clone(text)}
	e.pattern, e.err = Compile(e.text)
	c.entries[c.next.Add(1)%uint32(len(c.entries))].Store(e)
	return e.pattern, e.err
}

// CompileAt compiles a pattern, and refuses a large one below feature.LargePolicies.
func (c *Cache) CompileAt(text string, level uint16) (*Pattern, error) {
	p, err := c.Compile(text)
	if err == nil && p.Large() && level < feature.LargePolicies {
		return nil, fmt.Errorf("a pattern that is longer than %d bytes or too complex for %d instructions needs "+
			"feature level %d, but the cluster is at level %d: upgrade every node and unset --max-feature-level",
			MaxBytes, MaxInstructions, feature.LargePolicies, level)
	}
	return p, err
}
