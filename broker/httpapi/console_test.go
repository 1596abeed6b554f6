package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRootHoldsTheStatusReportExceptForBrowsers(t *testing.T) {
	for _, client := range []struct {
		agent, accept string
		getsReport    bool
	}{
		{"curl/8.5.0", "*/*", true},
		{"Java/17.0.2", "text/html, image/gif, image/jpeg, */*; q=.2", true},
		{"Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4.0", "", true},
		{"Mozilla/5.0 (X11; Linux x86_64) Firefox/130.0", "text/html,*/*;q=0.8", false},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("User-Agent", client.agent)
		r.Header.Set("Accept", client.accept)
		New(config()).ServeHTTP(w, r)
		if w.Code != http.StatusOK || strings.Contains(w.Body.String(), "Healthy") != client.getsReport {
			t.Errorf("%s got status %d and %s", client.agent, w.Code, w.Body)
		}
	}
}
