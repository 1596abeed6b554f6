package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
)

func FuzzProfileOptions(f *testing.F) {
	for _, query := range []string{"", "seconds=5", "seconds=0", "seconds=-1", "seconds=1e9", "debug=2&gc=1", "debug=1&debug=2", "%"} {
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, query string) {
		for _, name := range []string{cpuProfile, "heap"} {
			o, _ := parseProfileOptions(name, query)
			if o.seconds < 1 || o.seconds > maxProfileSeconds || o.debug < 0 || o.debug > 2 {
				t.Errorf("%q gives %+v", query, o)
			}
		}
	})
}

func TestProfilesAreNotServedWithoutUsers(t *testing.T) {
	request, response := httptest.NewRequest("GET", "/debug/pprof/heap", nil), httptest.NewRecorder()
	New(Config{}).ServeHTTP(response, request)
	if response.Code != http.StatusServiceUnavailable {
		t.Errorf("got status %d, want 503", response.Code)
	}
	if _, pattern := http.DefaultServeMux.Handler(request); pattern != "" {
		t.Errorf("http.DefaultServeMux serves %s", pattern)
	}
}

// oneAdministrator is an Access whose only user is deleted after a number of checks.
type oneAdministrator struct {
	Access
	checks atomic.Int32
}

func (*oneAdministrator) Authenticate(context.Context, auth.Login) (*auth.Identity, *auth.LoginError) {
	return auth.LocalAdministrator("root"), nil
}

func (*oneAdministrator) PermitStatus(*auth.Identity) error { return nil }

func (a *oneAdministrator) Principal(id *auth.Identity) (*auth.Principal, error) {
	if a.checks.Add(-1) < 0 {
		return nil, errors.New("the user is deleted")
	}
	return auth.NewDirectory(auth.Settings{}).Resolve(id)
}

// A CPU profile cannot be recorded in virtual time.
func TestCPUProfileOutlastsTimeoutsButNotItsUser(t *testing.T) {
	access := &oneAdministrator{}
	access.checks.Store(3) // before and after the first profile, and before the second
	server := httptest.NewUnstartedServer(New(Config{Access: access}))
	server.Config.ReadHeaderTimeout = time.Minute
	server.Config.ReadTimeout, server.Config.WriteTimeout = 500*time.Millisecond, 900*time.Millisecond
	server.Start()
	defer server.Close()
	for _, want := range []string{"\x1f\x8b", "the user is deleted"} {
		response, err := http.Get("http://root:x@" + server.Listener.Addr().String() + "/debug/pprof/profile?seconds=1")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if _ = response.Body.Close(); err != nil || !strings.Contains(string(body), want) {
			t.Errorf("got %s, %.100q and %v, want %q", response.Status, body, err, want)
		}
	}
}

// stalledClient is a response whose body is not read until the channel is closed.
type stalledClient struct {
	*httptest.ResponseRecorder
	resume chan struct{}
}

func (c stalledClient) Write(p []byte) (int, error) {
	<-c.resume
	return len(p), nil
}

func TestConcurrentProfilesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		access := &oneAdministrator{}
		access.checks.Store(100)
		handler, resume := New(Config{Access: access}), make(chan struct{})
		get := func(w http.ResponseWriter) {
			request := httptest.NewRequest("GET", "/debug/pprof/threadcreate", nil)
			request.SetBasicAuth("root", "x")
			handler.ServeHTTP(w, request)
		}
		expect := func(want int) {
			synctest.Wait()
			response := httptest.NewRecorder()
			get(response)
			if response.Code != want {
				t.Errorf("got status %d, want %d", response.Code, want)
			}
		}
		for range maxProfiles {
			go get(stalledClient{httptest.NewRecorder(), resume})
		}
		expect(http.StatusTooManyRequests)
		close(resume)
		expect(http.StatusOK)
	})
}
