package httpauth

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
)

// recorder is an Authenticator that records logins and answers them with err.
type recorder struct {
	logins []auth.Login
	err    *auth.LoginError
}

func (r *recorder) Authenticate(_ context.Context, l auth.Login) (*auth.Identity, *auth.LoginError) {
	r.logins = append(r.logins, l)
	if r.err != nil {
		return nil, r.err
	}
	return auth.Embedded(l.User), nil
}

func request(authorization string) *http.Request {
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("Authorization", authorization)
	return r
}

func TestCredentials(t *testing.T) {
	for header, want := range map[string]auth.Login{
		"Basic dTpwOnE=": {Method: auth.ByPassword, User: "u", Secret: "p:q"},
		"basic OnA=":     {Method: auth.ByPassword, Secret: "p"},
		"Bearer a.b.c":   {Method: auth.ByToken, Secret: "a.b.c"},
		"bearer  a.b.c":  {Method: auth.ByToken, Secret: "a.b.c"},
		"":               {Method: auth.Anonymously},
	} {
		a, r := &recorder{}, request(header)
		want.Peer, want.Protocol = r.RemoteAddr, "HTTP"
		if id, _ := LoginOrAnonymous(a, r); id == nil || len(a.logins) != 1 || a.logins[0] != want {
			t.Errorf("%q: got %+v, want %+v", header, a.logins, want)
		}
	}
}

func TestUnusableHeadersAreLoggedButNotChecked(t *testing.T) {
	for _, header := range []string{"", "Basic", "Basic !", "Basic dQ==", "Bearer", "Bearer  ", "Digest secret"} {
		a := &recorder{}
		_, f := Login(a, request(header))
		logged := len(a.logins) == 1 && a.logins[0].Method == auth.Malformed && a.logins[0].Secret == ""
		if f == nil || f.Status != 401 || logged != (header != "") || strings.Contains(f.Reason, "secret") {
			t.Errorf("%q: got %+v after the logins %+v", header, f, a.logins)
		}
	}
}

func TestFailures(t *testing.T) {
	const basic, bearer = "Basic dTpw", "Bearer t"
	for _, c := range []struct {
		authorization         string
		err                   auth.LoginError
		status                int
		reason, header, value string
	}{
		{basic, auth.LoginError{}, 401, "Login failed", "WWW-Authenticate", `Basic realm="RabbitMQ Management"`},
		{bearer, auth.LoginError{Detail: "expired"}, 401, "Login failed: expired", "WWW-Authenticate",
			`Bearer realm="Warren", error="invalid_token"`},
		{basic, auth.LoginError{Outcome: auth.Throttled, Detail: "later", RetryAfter: 2001 * time.Millisecond},
			429, "later", "Retry-After", "3"},
		{bearer, auth.LoginError{Outcome: auth.Unavailable, Detail: "down"}, 503, "down", "Retry-After", "1"},
	} {
		_, f := Login(&recorder{err: &c.err}, request(c.authorization))
		header := http.Header{}
		f.SetHeaders(header)
		if f.Status != c.status || f.Reason != c.reason || len(header) != 1 || header.Get(c.header) != c.value {
			t.Errorf("%+v: got %+v with %v", c, f, header)
		}
	}
}

// FuzzAuthorization checks that a header yields an identity only through a check of credentials.
func FuzzAuthorization(f *testing.F) {
	for _, seed := range []string{"Basic dTpw", "Bearer a.b.c", "Bearer ", " "} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, header string) {
		a := &recorder{}
		id, failure := LoginOrAnonymous(a, request(header))
		checked := len(a.logins) == 1 && a.logins[0].Method != auth.Malformed
		if (id == nil) == (failure == nil) || (id != nil) != checked {
			t.Fatalf("got %v and %v after the logins %+v", id, failure, a.logins)
		}
		if id != nil && (a.logins[0].Method == auth.Anonymously) != (header == "") {
			t.Fatalf("got the login %+v", a.logins[0])
		}
	})
}
