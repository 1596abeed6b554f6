package websession

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
)

func FuzzCallbackReturnsToTheConsole(f *testing.F) {
	f.Add("code=c&state=s&iss=i")
	f.Add("error=%0d%0aLocation:+//example.com&access_token=t&state=%23/../")
	handler := Site{PathPrefix: "/mq"}.Wrap(Wrap(Config{Provider: new(oauth.Client)}, http.NotFoundHandler()))
	f.Fuzz(func(t *testing.T, query string) {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "https://warren.test/mq/"+callbackPath, nil)
		r.URL.RawQuery = query
		handler.ServeHTTP(w, r)
		target, err := r.URL.Parse(w.Header().Get("Location"))
		if err != nil || w.Code != http.StatusSeeOther {
			t.Fatalf("got status %d and %v", w.Code, err)
		}
		answer, ok := strings.CutPrefix(target.String(), "https://warren.test/mq/#oauth?")
		if passed, _ := url.ParseQuery(answer); !ok || passed.Has("access_token") || passed.Get("code") != r.URL.Query().Get("code") {
			t.Errorf("the browser goes to %s", target)
		}
	})
}
