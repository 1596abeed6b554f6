package management

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"github.com/warrenmq/warren/broker/internal/stats/listing"
)

func TestFilterStopsWithItsRequest(t *testing.T) {
	for _, query := range []string{"page=1&name=a", "search=a"} {
		ctx, cancel := context.WithCancel(t.Context())
		examined := 0
		examine := func() {
			examined++
			cancel()
		}
		c := call{w: httptest.NewRecorder(), r: httptest.NewRequest(get, "/?"+query, nil), ctx: ctx}
		err := listResponse[string]{
			parts:   onePart(listing.Of([]string{"x", "y", "z"})),
			name:    func(name *string) string { examine(); return *name },
			matches: func(*string, matcher) bool { examine(); return false },
		}.respond(&c)
		if !errors.Is(err, errSlowFilter) || examined != 1 {
			t.Errorf("%s: examined %d rows and returned %v", query, examined, err)
		}
	}
}
