package objstore

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const alphabet = "abcdefghijklmnopqrstuvwxyz"

// cutWriter aborts a response after five bytes.
type cutWriter struct{ http.ResponseWriter }

func (w cutWriter) Write(b []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(b[:min(len(b), 5)])
	w.ResponseWriter.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

func serveAlphabet(w http.ResponseWriter, r *http.Request) {
	http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(alphabet))
}

// openMock returns a store whose handler also gets the number of the request, from 1.
func openMock(t *testing.T, retryFor time.Duration, handle func(http.ResponseWriter, *http.Request, int32)) Store {
	var requests atomic.Int32
	config := startS3(t, func(w http.ResponseWriter, r *http.Request) { handle(w, r, requests.Add(1)) })
	config.RetryFor = retryFor
	store, err := Open("s3://bucket", config)
	must(t, err)
	return store
}

func readObject(t *testing.T, store Store) (string, error) {
	body, err := store.Get(t.Context(), "name")
	if err != nil {
		return "", err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	return string(data), err
}

func TestDownloadResumes(t *testing.T) {
	for name, handle := range map[string]func(http.ResponseWriter, *http.Request, int32){
		"every response is cut": func(w http.ResponseWriter, r *http.Request, _ int32) { serveAlphabet(cutWriter{w}, r) },
		"ranges are ignored": func(w http.ResponseWriter, r *http.Request, n int32) {
			if n == 1 {
				w = cutWriter{w}
			}
			r.Header.Del("Range")
			serveAlphabet(w, r)
		},
		"unavailable": func(w http.ResponseWriter, r *http.Request, n int32) {
			if n <= attempts {
				w.WriteHeader(http.StatusServiceUnavailable)
			} else {
				serveAlphabet(w, r)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := readObject(t, openMock(t, time.Hour, handle)); got != alphabet || err != nil {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestFailedDownloadNamesItsCause(t *testing.T) {
	for want, c := range map[string]struct {
		retryFor time.Duration
		handle   func(http.ResponseWriter, *http.Request, int32)
	}{
		"was replaced": {time.Hour, func(w http.ResponseWriter, r *http.Request, n int32) {
			w.Header().Set("ETag", fmt.Sprintf(`"%d"`, n))
			serveAlphabet(cutWriter{w}, r)
		}},
		"restore-object": {time.Hour, func(w http.ResponseWriter, _ *http.Request, _ int32) {
			http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
		}},
		"cut after 5 bytes": {firstRetryPause, func(w http.ResponseWriter, r *http.Request, _ int32) {
			r.Header.Del("Range")
			serveAlphabet(cutWriter{w}, r)
		}},
	} {
		_, err := readObject(t, openMock(t, c.retryFor, c.handle))
		if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestListingResumes(t *testing.T) {
	store := openMock(t, time.Hour, func(w http.ResponseWriter, r *http.Request, _ int32) {
		switch query := r.URL.Query(); {
		case query.Has("continuation-token"):
			fmt.Fprint(cutWriter{w}, "<R><Contents>")
		case query.Get("start-after") == "a":
			fmt.Fprint(w, "<R><Contents><Key>b</Key><StorageClass>GLACIER</StorageClass></Contents></R>")
		default:
			fmt.Fprint(w, "<R><Contents><Key>a</Key><StorageClass>GLACIER_IR</StorageClass></Contents>"+
				"<IsTruncated>true</IsTruncated><NextContinuationToken>1</NextContinuationToken></R>")
		}
	})
	var got []Entry
	must(t, store.List(t.Context(), "", "", func(e Entry) { got = append(got, e) }))
	if want := []Entry{{Name: "a"}, {Name: "b", ColdClass: "GLACIER"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestServerSideEncryptionIsRequested(t *testing.T) {
	headers := make(chan http.Header, attempts)
	config := startS3(t, func(_ http.ResponseWriter, r *http.Request) { headers <- r.Header })
	for _, want := range [][2]string{{}, {"AES256"}, {"aws:kms"}, {"aws:kms", "alias/Warren"}} {
		config.SSE, config.KMSKey = want[0], want[1]
		must(t, put(t.Context(), config, "x"))
		const name = "X-Amz-Server-Side-Encryption"
		h := <-headers
		if got := [2]string{h.Get(name), h.Get(name + "-Aws-Kms-Key-Id")}; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, config.SSE = range []string{"", "AES256", "other"} {
		if _, err := Open("s3://bucket", config); err == nil {
			t.Errorf("%q is accepted with a KMS key", config.SSE)
		}
	}
}

// Signing a URL shows the host without contacting it.
func TestDualStackOnlyIfTheEndpointNamesIt(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "fixed")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	for _, endpoint := range []string{"s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"} {
		store, err := Open("s3://bucket", S3Config{Endpoint: endpoint, Region: "eu-west-1"})
		must(t, err)
		signed, err := store.(*s3).client.PresignedGetObject(t.Context(), "bucket", "name", time.Hour, nil)
		must(t, err)
		if signed.Host != "bucket."+endpoint {
			t.Errorf("%s is reached as %s", endpoint, signed.Host)
		}
	}
}

func TestOnlyTheTokenServiceIsReachedThroughAProxy(t *testing.T) {
	for file, want := range map[string]bool{"": false, "token": true} {
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", file)
		if got := (S3Config{}).role().Client.Transport.(*http.Transport).Proxy != nil; got != want {
			t.Errorf("with the token file %q, a proxy is used: %v", file, got)
		}
	}
}
