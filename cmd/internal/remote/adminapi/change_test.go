package adminapi

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestChangeWaitsForALeaderAndIsSentOnce(t *testing.T) {
	for name, lose := range map[string]func(http.ResponseWriter){
		"no response":       func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"a leader's change": func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) },
	} {
		var requests, changes atomic.Int32
		node := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case requests.Add(1) == 1:
				w.WriteHeader(http.StatusServiceUnavailable)
			case r.Method != http.MethodGet && changes.Add(1) == 1:
				lose(w)
			}
		})
		c := mustNew(t, Config{URLs: []string{node.URL, node.URL}, RetryFor: time.Minute})
		_, err := c.Import(t.Context(), "", []byte("{}"), false)
		if changes.Load() != 1 || err == nil || !strings.Contains(err.Error(), "may have taken effect") {
			t.Errorf("%s: sent %d times, got %v", name, changes.Load(), err)
		}
		if _, err := c.Import(t.Context(), "", []byte("{}"), false); err != nil {
			t.Errorf("%s: the next change failed: %v", name, err)
		}
	}
}
