package otlp

import (
	"bufio"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	service "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker"
)

type responder func(*http.Request) (*http.Response, error)

func (f responder) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// respond parses a response that starts at its status code.
func respond(text string) (*http.Response, error) {
	return http.ReadResponse(bufio.NewReader(strings.NewReader("HTTP/1.1 "+text)), nil)
}

func hang(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// start runs an exporter whose requests go to f. stop returns its log.
func start(t *testing.T, f responder) (e *Exporter, stop func() string) {
	c, err := NewCollector("http://secret1:secret2@127.0.0.1:4317?key=secret%2B3", http.Header{"key": {"Token secret4"}}, "")
	if err != nil {
		t.Fatal(err)
	}
	c.transport.RegisterProtocol("http", f)
	c.transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	var log strings.Builder
	e = New(c, slog.New(slog.NewTextHandler(&log, nil)))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		e.Run(ctx, Source{Node: "n1", Version: "1.0", Cluster: func() string { return "east" }})
		close(done)
	}()
	stop = func() string { cancel(); <-done; return log.String() }
	t.Cleanup(func() { stop() })
	return e, stop
}

func expect(t *testing.T, e *Exporter, exported, dropped uint64, problem string) {
	t.Helper()
	if x, d := e.Counts(); x != exported || d != dropped {
		t.Errorf("exported %d and dropped %d, want %d and %d", x, d, exported, dropped)
	}
	got := fmt.Sprint(e.Problems())
	if !strings.Contains(got, problem) || problem == "" && got != "[]" || strings.Contains(got, "secret") {
		t.Errorf("got the problems %s, want %q", got, problem)
	}
}

const inProtobuf = "\nContent-Type: application/x-protobuf\n\n"

var finalResponses = []struct {
	text         string
	dropped      uint64 // of 3
	problem, log string
}{
	{"200" + inProtobuf, 0, "", ""},
	{"202\n\nOK", 0, "", ""},
	{"200" + inProtobuf + "\n\x05\x12\x03old", 0, "", ""},
	{"200" + inProtobuf + "\n\x07\x08\x02\x12\x03old", 2, "rejected", "detail=old"},
	{"200" + inProtobuf + "\n\x02\x08\x7f", 3, "rejected", ""},
	{"200" + inProtobuf + "\xff", 3, "does not answer in OTLP", ""},
	{"200\nContent-Type: application/json\n\n" + `{"partialSuccess":{"rejectedSpans":"1"}}`, 1, "rejected", ""},
	{"200\nContent-Type: Text/HTML\n\nLog in", 3, "web page", ""},
	{"200\n\n<!doctype html>", 3, "web page", ""},
	{"307\nLocation: /other\n\n", 3, "redirects", ""},
	{"400" + inProtobuf + "\x08\x03\x12\x03bad", 3, "400", "detail=bad"},
	{"400\n\nsecret1 secret2 secret+3 secret%2B3 secret4\x1b\n", 3, "400", `"*** *** *** *** ***\x1b\n"`},
	{"401\n\nwrong key secret...", 3, "credentials", ""},
	{"404\n\n", 3, "/v1/traces", ""},
	{"500\n\n" + strings.Repeat("x", 4000), 3, "try 4318", ""},
}

func TestFinalResponses(t *testing.T) {
	for _, c := range finalResponses {
		synctest.Test(t, func(t *testing.T) {
			requests := 0
			e, stop := start(t, func(*http.Request) (*http.Response, error) { requests++; return respond(c.text) })
			for range 3 {
				e.Export(broker.Span{})
			}
			time.Sleep(time.Second)
			expect(t, e, 3-c.dropped, c.dropped, c.problem)
			time.Sleep(dropsShown)
			expect(t, e, 3-c.dropped, c.dropped, "")
			if log := stop(); requests != 1 || !strings.Contains(log, c.log) || strings.Contains(log, "secret") || len(log) > 1000 {
				t.Errorf("%.60q: got %d requests and the log %s", c.text, requests, log)
			}
		})
	}
}

func FuzzInterpret(f *testing.F) {
	for _, c := range finalResponses {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if response, err := respond(text); err == nil {
			if r := interpret(response, 3); r.rejected < 0 || r.rejected > 3 || (r.cause != "") != (r.retry || r.rejected > 0) {
				t.Errorf("got %+v", r)
			}
		}
	})
}

func TestOutagesAreRetried(t *testing.T) {
	for text, attempts := range map[string]int32{ // in the first 11 s
		"502\n\n": 4, "504\n\n": 4, "not HTTP": 4, "503\nRetry-After: -1\n\n": 4, "429\nRetry-After: 8\n\n": 2,
		"503\nRetry-After: 99999999999999999999\n\n": 1, "503\nRetry-After: Fri, 01 Jan 2100 00:00:00 GMT\n\n": 1,
	} {
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int32
			began := time.Now()
			e, stop := start(t, func(*http.Request) (*http.Response, error) {
				requests.Add(1)
				if time.Since(began) < 11*time.Second {
					return respond(text)
				}
				return respond("200\n\n")
			})
			e.Export(broker.Span{})
			time.Sleep(11 * time.Second)
			expect(t, e, 0, 0, "unavailable")
			time.Sleep(maxBackoff)
			expect(t, e, 1, 0, "")
			if log := stop(); requests.Load() != attempts+1 || strings.Count(log, "\n") != 1 {
				t.Errorf("%q: got %d requests and the log %s", text, requests.Load(), log)
			}
		})
	}
}

func TestHungCollectorDelaysNeitherExportNorShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, stop := start(t, hang)
		e.Export(broker.Span{})
		time.Sleep(requestTimeout + 2*time.Second)
		expect(t, e, 0, 0, "no HTTP response")
		began := time.Now()
		for range maxBufferBytes/spanOverhead + 7 {
			e.Export(broker.Span{})
		}
		expect(t, e, 0, 7, "buffer was full")
		stop()
		if time.Since(began) != flushTimeout {
			t.Errorf("stopped after %v", time.Since(began))
		}
	})
}

func TestShutdownFlushesValidBatchesOfLimitedSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		received := 0
		e, stop := start(t, func(r *http.Request) (*http.Response, error) {
			body, _ := io.ReadAll(r.Body)
			var request service.ExportTraceServiceRequest
			if err := proto.Unmarshal(body, &request); err != nil || len(body) > maxBatchBytes {
				t.Errorf("got %d bytes and the error %v", len(body), err)
			}
			received += len(request.ResourceSpans[0].ScopeSpans[0].Spans)
			return respond("200\n\n")
		})
		bad := strings.Repeat("a\xff", maxBatchBytes)
		for range 500 {
			e.Export(broker.Span{Name: bad, Vhost: bad, Destination: bad, RoutingKey: bad, MessageID: bad,
				Outcome: "\xff", Failed: true, DeliveryCount: math.MaxUint32})
			e.Export(broker.Span{Vhost: "/"})
		}
		stop()
		if received != 1000 {
			t.Errorf("received %d spans", received)
		}
		expect(t, e, 1000, 0, "")
	})
}

func TestBusyVhostNeitherDisplacesNorDelaysAnother(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	e, before := New(nil, nil), heap()
	for range 100 {
		e.Export(broker.Span{Vhost: "quiet"})
		for range 1000 {
			e.Export(broker.Span{Vhost: "busy", Name: "wait orders", MessageID: "12345"})
		}
	}
	if used := heap() - before; used > maxBufferBytes {
		t.Errorf("the buffer uses %d bytes", used)
	}
	first := map[string]int{}
	for _, s := range e.buffer.take() {
		first[s.Vhost]++
	}
	if first["quiet"] != 100 {
		t.Errorf("the first batch has %v", first)
	}
}

func TestTLSCredentialsAndEndlessResponse(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		got := fmt.Sprintln(r.Method, r.URL, password, r.Header.Get("Key"), r.Header.Get("Content-Type"))
		if got != "POST /v1/traces?k=v p/w value application/x-protobuf\n" {
			t.Errorf("got %s", got)
		}
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 4096))
		}
	}))
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{ca: "", "": "its certificate cannot be verified; see --otlp-ca"} {
		c, err := NewCollector("https://u:p%2Fw@"+server.Listener.Addr().String()+"/?k=v", http.Header{"key": {"value"}}, file)
		if err != nil {
			t.Fatal(err)
		}
		if r := c.send(t.Context(), nil, 1); r.cause != want {
			t.Errorf("with the CA file %q: got %+v", file, r)
		}
	}
}
