package httpapi

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRemovalWithAnOptionRemovesNoMember(t *testing.T) {
	for _, c := range []struct {
		query, body string
		status      int
	}{
		{"?dry_run=true", "", 400}, {"?dry_run=%zz", "", 400}, {"", `{"dry_run":true}`, 400}, {"", "dry_run=true", 400},
		{"?force=true&dry_run=1", "", 400},
		{"", "", 204}, {"", "{ }\n", 204},
		{"?force=true", "", 204},
	} {
		removed := false
		handler := New(Config{Remove: func(context.Context, string) error { removed = true; return nil }})
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("DELETE", "/v1/cluster/members/n2"+c.query, strings.NewReader(c.body)))
		if w.Code != c.status || removed != (c.status == 204) || !removed && !strings.Contains(w.Body.String(), "dry_run") {
			t.Errorf("%+v: removed %v, answer %d %s", c, removed, w.Code, w.Body)
		}
	}
}
