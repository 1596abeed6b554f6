package objstore

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func content(text string) *io.SectionReader {
	return io.NewSectionReader(strings.NewReader(text), 0, int64(len(text)))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestDir(t *testing.T) {
	d, ctx := Dir(filepath.Join(t.TempDir(), "new")), t.Context()
	expect := func(prefix, after string, want ...string) {
		t.Helper()
		var got []string
		must(t, d.List(ctx, prefix, after, func(e Entry) { got = append(got, e.Name) }))
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("", "")
	must(t, d.Put(ctx, "a/b/1", content("x")))
	must(t, os.WriteFile(d.Path("a/b/2.partial"), nil, 0o600)) // left by a crash
	must(t, errors.Join(d.Put(ctx, "a/b/2", content("x")), d.Put(ctx, "a/c/3", content("x"))))
	if d.Put(ctx, "a/b/4", io.NewSectionReader(strings.NewReader("short"), 0, 9)) == nil {
		t.Error("a short object was stored")
	}
	expect("a/b/", "a/b/1", "a/b/2")
	must(t, errors.Join(d.Delete(ctx, "a/b/1"), d.Delete(ctx, "a/b/1")))
	expect("", "", "a/b/2", "a/c/3")
	if _, err := d.Get(ctx, "a/b/1"); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// startS3 starts a mock with TLS, and replaces the AWS variables with fixed keys.
func startS3(t *testing.T, handle http.HandlerFunc) S3Config {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "fixed")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewUnstartedServer(handle)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	config := S3Config{Endpoint: server.Listener.Addr().String(), Region: "here", RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(server.Certificate())
	return config
}

func put(ctx context.Context, config S3Config, text string) error {
	store, err := Open("S3://bucket/prefix/", config)
	if err != nil {
		return err
	}
	return store.Put(ctx, "name", content(text))
}

func TestOnlyIAMContactsTheMetadataService(t *testing.T) {
	config := startS3(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=role/") || r.URL.Path != "/bucket/prefix/name" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	var requests atomic.Int32
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if strings.HasSuffix(r.URL.Path, "/archiver") {
			fmt.Fprint(w, `{"Code":"Success","AccessKeyId":"role","SecretAccessKey":"s","Token":"t","Expiration":"2999-01-01T00:00:00Z"}`)
		} else {
			fmt.Fprint(w, "archiver")
		}
	}))
	defer metadata.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", metadata.URL)
	if err := put(t.Context(), config, "x"); !Misconfigured(err) {
		t.Errorf("with wrong keys: %v", err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	if err := put(t.Context(), config, "x"); err == nil || requests.Load() > 0 {
		t.Fatalf("without keys: %v, after %d requests", err, requests.Load())
	}
	config.IAM = true
	must(t, put(t.Context(), config, "x"))
	config.RootCAs = x509.NewCertPool()
	if err := put(t.Context(), config, "x"); !Misconfigured(err) || !strings.Contains(err.Error(), "--s3-ca") {
		t.Errorf("with an unknown CA: %v", err)
	}
}

func TestInterruptedUploadIsAborted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var open atomic.Bool
	config := startS3(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			open.Store(true)
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case r.Method == http.MethodPut:
			interrupt()
		case r.Method == http.MethodDelete:
			open.Store(false)
			w.WriteHeader(http.StatusNoContent)
		case open.Load():
			fmt.Fprint(w, "<R><Upload><Key>prefix/name</Key><UploadId>1</UploadId></Upload></R>")
		default:
			fmt.Fprint(w, "<R></R>")
		}
	})
	if err := put(ctx, config, strings.Repeat("x", minPartBytes+1)); err == nil || ctx.Err() == nil || open.Load() {
		t.Errorf("got %v; the upload is open: %v", err, open.Load())
	}
}

func TestOnlyAStalledConnectionTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		conn, began := stallConn{near}, time.Now()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		go func() {
			for range 4 {
				time.Sleep(stallTimeout / 2)
				_, _ = conn.Write([]byte{0})
			}
		}()
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != 3*stallTimeout {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}
