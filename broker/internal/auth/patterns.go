package auth

import (
	"cmp"
	"sync"

	"github.com/warrenmq/warren/fsm"
)

// MatchAll is the pattern that grants a permission on everything.
const MatchAll = ".*"

// matchEmpty is the pattern that the empty one stands for.
const matchEmpty = "^$"

// matchNothing replaces a variable whose value must not be used.
const matchNothing = `[^\s\S]`

// The limits of a patternCache.
const (
	maxPatternsCached = 4096
	maxBytesCached    = 1 << 20 // of the patterns' texts
)

// matcher is a compiled permission pattern. The zero value matches nothing.
type matcher struct {
	text    string
	all     bool
	pattern *fsm.Pattern
}

var matchAll = matcher{text: MatchAll, all: true}

func (m matcher) matches(name string) bool {
	return m.all || m.pattern != nil && m.pattern.MatchBounded(name)
}

// patternCache shares compiled patterns between connections.
type patternCache struct {
	mu       sync.Mutex
	compiled map[string]*fsm.Pattern // guarded by mu
	bytes    int                     // guarded by mu
}

// get returns the matcher for a pattern. The empty pattern matches only the empty string, which is
// not the name of any queue or exchange. A pattern that does not compile matches nothing.
func (c *patternCache) get(text string) matcher {
	if text == MatchAll {
		return matchAll
	}
	c.mu.Lock()
	pattern, ok := c.compiled[text]
	c.mu.Unlock()
	if !ok {
		pattern, _ = fsm.CompilePattern(cmp.Or(text, matchEmpty))
		c.add(text, pattern)
	}
	return matcher{text: text, pattern: pattern}
}

// add stores a pattern. If the cache is full, arbitrary ones are evicted.
func (c *patternCache) add(text string, pattern *fsm.Pattern) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.compiled == nil {
		c.compiled = map[string]*fsm.Pattern{}
	}
	if _, added := c.compiled[text]; added {
		return
	}
	c.bytes += len(text)
	for other := range c.compiled {
		if len(c.compiled) < maxPatternsCached && c.bytes <= maxBytesCached {
			break
		}
		delete(c.compiled, other)
		c.bytes -= len(other)
	}
	c.compiled[text] = pattern
}
