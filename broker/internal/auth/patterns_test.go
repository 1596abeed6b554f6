package auth

import (
	"fmt"
	"strings"
	"testing"
)

func TestLargePatternsAreSharedWithinALimit(t *testing.T) {
	long := strings.Repeat("x", 30_000)
	var c patternCache
	for i := range 50 {
		if text := fmt.Sprint("^", i, "$|", long); !c.get(text).matches(fmt.Sprint(i)) || len(c.compiled)*len(long) > maxBytesCached {
			t.Fatalf("pattern %d does not match, or %d are cached", i, len(c.compiled))
		}
	}
	if n := testing.AllocsPerRun(3, func() { new(Identity).KeyFilter("/", "e", long) }); n > 3 {
		t.Errorf("each connection compiles the pattern, with %v allocations", n)
	}
}

func TestCostlyMatchGrantsNothing(t *testing.T) {
	list, optional := "first", strings.Repeat("a?", 5000)
	for i := range 1500 {
		list += fmt.Sprintf(`|.*svc%d\.orders`, i)
	}
	var c patternCache
	for text, want := range map[string]bool{list: true, optional[:900] + "s$": true,
		optional + "s$": false, "^(?!x" + optional + ")": false} {
		if got := c.get(text).matches(strings.Repeat("a", 240) + "svc1499.orders"); got != want {
			t.Errorf("%.20s (%d bytes): got %t", text, len(text), got)
		}
	}
}
