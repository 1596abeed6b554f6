package adminapi

import (
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// statusByHost responds with the status that the host's name spells.
type statusByHost struct{}

func (statusByHost) RoundTrip(r *http.Request) (*http.Response, error) {
	status, err := strconv.Atoi(r.URL.Host)
	return &http.Response{StatusCode: status, Body: http.NoBody}, err
}

func TestLogWaitsOnlyForANodeThatMayHaveTheEntry(t *testing.T) {
	for other, want := range map[string]struct {
		status int
		waits  bool
	}{"200": {0, false}, "410": {410, false}, "503": {410, true}, "401": {401, false}} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := New(Config{URLs: []string{"http://410", "http://" + other}, RetryFor: time.Minute, Transport: statusByHost{}})
			began := time.Now()
			stream, err := c.Log(t.Context(), 5)
			if err == nil {
				defer stream.Close()
			}
			if took := time.Since(began); Status(err) != want.status || took >= time.Minute != want.waits {
				t.Errorf("beside a node with status %s: got %v after %v", other, err, took)
			}
		})
	}
}
