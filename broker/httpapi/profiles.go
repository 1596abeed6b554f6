package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
)

// This file does not use net/http/pprof, whose import would serve profiles without a login on the
// http.DefaultServeMux of each program that embeds Warren.

const (
	cpuProfile            = "profile"
	defaultProfileSeconds = 30
	maxProfileSeconds     = 300
	maxProfiles           = 4 // being recorded or sent
)

// profileOptions are the query parameters of a profile, as net/http/pprof names them.
type profileOptions struct {
	seconds int // the length of a CPU profile
	debug   int // 1 or 2 select text
	gc      int // 1 collects garbage first
}

func parseProfileOptions(name, rawQuery string) (profileOptions, error) {
	o := profileOptions{seconds: defaultProfileSeconds}
	query, err := url.ParseQuery(rawQuery)
	for _, key := range slices.Sorted(maps.Keys(query)) {
		var into *int
		var lowest, highest int
		switch {
		case key == "seconds" && name == cpuProfile:
			into, lowest, highest = &o.seconds, 1, maxProfileSeconds
		case key == "debug" && name != cpuProfile:
			into, highest = &o.debug, 2
		case key == "gc" && name != cpuProfile:
			into, highest = &o.gc, 1
		default:
			return o, fmt.Errorf("%.60q does not apply; the CPU profile takes seconds, and the others take debug and gc", key)
		}
		n, err := strconv.Atoi(query.Get(key))
		if err != nil || n < lowest || n > highest || len(query[key]) > 1 {
			return o, fmt.Errorf("%s must be one whole number from %d to %d", key, lowest, highest)
		}
		*into = n
	}
	return o, err
}

// profile serves one of Go's profiles of this process or, without a name, a list of them.
func (a *api) profile(w http.ResponseWriter, r *http.Request, id *auth.Identity) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("X-Go-Pprof", "1") // go tool pprof then prints an error that is plain text
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	name := r.PathValue("name")
	switch o, err := parseProfileOptions(name, r.URL.RawQuery); {
	case name == "":
		listProfiles(w)
	case name != cpuProfile && pprof.Lookup(name) == nil:
		http.Error(w, fmt.Sprintf("no profile %.60q; GET /debug/pprof/ lists the profiles", name), http.StatusNotFound)
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		select {
		case a.profiles <- struct{}{}:
			defer func() { <-a.profiles }()
			a.serveProfile(w, r, id, name, o)
		default:
			http.Error(w, fmt.Sprintf("this node is already serving %d profiles; try again later", maxProfiles),
				http.StatusTooManyRequests)
		}
	}
}

func listProfiles(w io.Writer) {
	list := cpuProfile + "\n"
	for _, p := range pprof.Profiles() {
		list += p.Name() + "\n"
	}
	_, _ = io.WriteString(w, list) // fails only if the client has left
}

func (a *api) serveProfile(w http.ResponseWriter, r *http.Request, id *auth.Identity, name string, o profileOptions) {
	// The write timeout starts only when the profile is complete. Setting a deadline fails only if
	// the client has left or the server has no deadlines.
	response := http.NewResponseController(w)
	_ = response.SetWriteDeadline(time.Time{})
	data, err := recordProfile(r.Context(), name, o)
	_ = response.SetWriteDeadline(time.Now().Add(writeTimeout))
	switch {
	case errors.Is(err, errProfiling):
		http.Error(w, err.Error(), http.StatusConflict)
	case err != nil: // a client that has left does not read this
		http.Error(w, "the node is shutting down", http.StatusServiceUnavailable)
	default:
		if err := a.permitRole(auth.Administrator)(id); err != nil { // the user may have lost the tag meanwhile
			writeFailure(w, refused(err))
			return
		}
		if o.debug == 0 {
			w.Header().Set("Content-Type", "application/octet-stream")
		}
		_, _ = w.Write(data) // fails only if the client has left or stalled
	}
}

var errProfiling = errors.New("this process is already recording a CPU profile; try again when it has ended")

// recordProfile returns a profile that exists. It fails with errProfiling or the error of ctx.
func recordProfile(ctx context.Context, name string, o profileOptions) ([]byte, error) {
	var data bytes.Buffer
	if o.gc > 0 {
		runtime.GC()
	}
	if name != cpuProfile {
		_ = pprof.Lookup(name).WriteTo(&data, o.debug) // writing to a buffer cannot fail
		return data.Bytes(), nil
	}
	if pprof.StartCPUProfile(&data) != nil {
		return nil, errProfiling
	}
	select {
	case <-time.After(time.Duration(o.seconds) * time.Second):
	case <-ctx.Done():
	}
	pprof.StopCPUProfile()
	return data.Bytes(), ctx.Err()
}
