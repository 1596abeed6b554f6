package objstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// minPartBytes is the size of an upload's parts, of which one is in memory. S3 allows 10,000.
	minPartBytes = 20 << 20
	maxParts     = 9000
	stallTimeout = 30 * time.Second // for a connection on which no byte moves
	dialTimeout  = 10 * time.Second
	abortTimeout = 5 * time.Second
	attempts     = 4 // of each request
)

// S3Config describes an S3-compatible service. The zero value is Amazon's, with the keys in the
// environment.
type S3Config struct {
	Endpoint string // a URL, or HOST:PORT for HTTPS
	Region   string
	RootCAs  *x509.CertPool // nil trusts the system's
	// IAM takes the keys from the machine's or the pod's role. Nothing else contacts a metadata service.
	IAM bool
	// SSE is the server-side encryption that uploads ask for: "", "AES256", or "aws:kms" with an
	// optional KMSKey.
	SSE, KMSKey string

	// RetryFor is how long a download or a listing is retried while it makes no progress.
	RetryFor time.Duration
	// Retrying is called with the cause of a retry, at most every 30 seconds. It may be nil.
	Retrying func(error)
}

type s3 struct {
	client         *minio.Client
	bucket, prefix string // prefix is empty or ends with a slash
	config         S3Config
	encryption     encrypt.ServerSide

	reached atomic.Bool               // a connection has been accepted
	noticed atomic.Pointer[time.Time] // the last call of Retrying
}

func openS3(location string, c S3Config) (Store, error) {
	bucket, prefix, _ := strings.Cut(location, "/")
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("bucket %q: %w", bucket, err)
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	if c.Endpoint = cmp.Or(strings.TrimSpace(c.Endpoint), "s3.amazonaws.com"); !strings.Contains(c.Endpoint, "://") {
		c.Endpoint = "https://" + c.Endpoint
	}
	endpoint, err := url.Parse(strings.TrimRight(c.Endpoint, "/"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || endpoint.Path != "" {
		return nil, errors.New("--s3-endpoint must look like https://HOST:PORT, without a login or a path")
	}
	keys, err := c.credentials()
	if err != nil {
		return nil, err
	}
	s := &s3{bucket: bucket, prefix: prefix, config: c}
	if s.encryption, err = c.encryption(); err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: s.dial, DisableCompression: true,
		TLSClientConfig: &tls.Config{RootCAs: c.RootCAs}, MaxIdleConnsPerHost: 16, IdleConnTimeout: stallTimeout / 2}
	s.client, err = minio.New(endpoint.Host, &minio.Options{Creds: keys, Secure: endpoint.Scheme == "https",
		Region: c.Region, Transport: transport, MaxRetries: attempts})
	if err != nil {
		return nil, fmt.Errorf("--s3-endpoint: %w", err)
	}
	// The library's default replaces Amazon's endpoints with names that private DNS does not have.
	s.client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack.") ||
		strings.EqualFold(variable("AWS_USE_DUALSTACK_ENDPOINT"), "true"))
	return s, nil
}

func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

func (c S3Config) encryption() (encrypt.ServerSide, error) {
	switch {
	case strings.EqualFold(c.SSE, "aws:kms"):
		return encrypt.NewSSEKMS(c.KMSKey, nil)
	case c.KMSKey != "":
		return nil, errors.New("--s3-sse-kms-key needs --s3-sse aws:kms")
	case strings.EqualFold(c.SSE, "AES256"):
		return encrypt.NewSSE(), nil
	case c.SSE != "":
		return nil, errors.New("--s3-sse must be AES256 or aws:kms")
	}
	return nil, nil
}

// role returns the source of a role's keys. A web identity gets them from the public token service.
// All others ask a local metadata service, whose responses must not pass through a proxy.
func (c S3Config) role() *credentials.IAM {
	transport := &http.Transport{DisableKeepAlives: true}
	if os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" {
		transport.Proxy = http.ProxyFromEnvironment
	}
	return &credentials.IAM{Endpoint: variable("AWS_EC2_METADATA_SERVICE_ENDPOINT"), Region: c.Region,
		Client: &http.Client{Timeout: dialTimeout, Transport: transport}}
}

func (c S3Config) credentials() (*credentials.Credentials, error) {
	if c.IAM {
		return credentials.New(c.role()), nil
	}
	id, secret := variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return nil, errors.New("S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --s3-credentials iam")
	}
	return credentials.NewStaticV4(id, secret, variable("AWS_SESSION_TOKEN")), nil
}

func (s *s3) Put(ctx context.Context, name string, content *io.SectionReader) error {
	// The parts of an unfinished upload are invisible, but are billed. A crash may have left some.
	abort := func(ctx context.Context) {
		if content.Size() >= minPartBytes {
			ctx, cancel := context.WithTimeout(ctx, abortTimeout)
			defer cancel()
			_ = s.client.RemoveIncompleteUpload(ctx, s.bucket, s.prefix+name) // needs a further permission
		}
	}
	abort(ctx)
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, content, content.Size(), minio.PutObjectOptions{
		PartSize: uint64(max(minPartBytes, content.Size()/maxParts)), NumThreads: 1, SendContentMd5: true,
		ServerSideEncryption: s.encryption})
	if err != nil {
		abort(context.WithoutCancel(ctx))
	}
	return s.describe("write", name, err)
}

func (s *s3) List(ctx context.Context, prefix, after string, visit func(Entry)) error {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	var stalled outage
	for {
		var err error
		for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			if err = s.describe("list", prefix, o.Err); err != nil {
				break
			}
			if o.Key > options.StartAfter {
				options.StartAfter, stalled = o.Key, outage{}
			}
			e := Entry{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size}
			if o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE" {
				e.ColdClass = o.StorageClass
			}
			if e.Name > after {
				visit(e)
			}
		}
		if err == nil || !s.retry(ctx, &stalled, err) {
			return cmp.Or(err, ctx.Err()) // a cancelled listing ends without an error
		}
	}
}

func (s *s3) Has(ctx context.Context, name string) (found bool, err error) {
	err = s.List(ctx, name, "", func(e Entry) { found = found || e.Name == name })
	return found, err
}

func (s *s3) Delete(ctx context.Context, name string) error {
	return s.describe("delete", name, s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
}

func (s *s3) describe(verb, name string, err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, http.ErrSchemeMismatch):
		err = fmt.Errorf("%w: begin --s3-endpoint with http://", err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		err = fmt.Errorf("%w: name the CA with --s3-ca", err)
	}
	return fmt.Errorf("%s s3://%s/%s at %s: %w", verb, s.bucket, s.prefix+name, s.client.EndpointURL().Host, err)
}

// Misconfigured reports whether an error of a store points to a wrong setting rather than an outage.
func Misconfigured(err error) bool {
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return r.StatusCode < http.StatusRequestTimeout && r.Code != "RequestTimeout"
	}
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EROFS) ||
		errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(*tls.CertificateVerificationError))
}

func (s *s3) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	s.reached.Store(true)
	return stallConn{conn}, nil
}

// stallConn allows a transfer to take any time while it makes progress in either direction.
type stallConn struct{ net.Conn }

func (c stallConn) Read(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // if it fails, so does Read
	return c.Conn.Read(b)
}

func (c stallConn) Write(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // if it fails, so does Write
	return c.Conn.Write(b)
}
