// Package proctest runs warren processes and servers for the length of a test, sends them requests
// and waits for conditions. It does not import the server, which takes seconds to link.
package proctest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
)

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Env returns an environment variable that the test cannot run without.
func Env(t testing.TB, name string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		t.Fatalf("%s is not set; run this suite with its script in .ci", name)
	}
	return value
}

// Binary returns the path of the warren binary under test.
func Binary(t testing.TB) string { return Env(t, "WARREN_BINARY") }

// Serve calls a server's run function in this process, until stop is called or the test ends. The
// test fails if run does.
func Serve(t testing.TB, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() { result <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// Request sends an HTTP request with a JSON body, which may be empty. The URL holds any login. The
// status is 0 without a complete response, and any status but 2xx is also returned as an error.
func Request(client *http.Client, method, url, body string) (status int, text []byte, err error) {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); err != nil {
		return 0, nil, err
	}
	if response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %.500s", method, request.URL.Redacted(), response.Status, text)
	}
	return response.StatusCode, text, err
}
