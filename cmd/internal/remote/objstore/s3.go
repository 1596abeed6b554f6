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
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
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
}

type s3 struct {
	client         *minio.Client
	bucket, prefix string // prefix is empty or ends with a slash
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
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: dial, DisableCompression: true,
		TLSClientConfig: &tls.Config{RootCAs: c.RootCAs}, MaxIdleConnsPerHost: 16, IdleConnTimeout: stallTimeout / 2}
	client, err := minio.New(endpoint.Host, &minio.Options{Creds: keys, Secure: endpoint.Scheme == "https",
		Region: c.Region, Transport: transport, MaxRetries: attempts})
	if err != nil {
		return nil, fmt.Errorf("--s3-endpoint: %w", err)
	}
	return &s3{client, bucket, prefix}, nil
}

func (c S3Config) credentials() (*credentials.Credentials, error) {
	variable := func(name string) string { return strings.TrimSpace(os.Getenv(name)) }
	if c.IAM { // the role's keys must not pass through a proxy
		return credentials.New(&credentials.IAM{Endpoint: variable("AWS_EC2_METADATA_SERVICE_ENDPOINT"), Region: c.Region,
			Client: &http.Client{Timeout: dialTimeout, Transport: &http.Transport{DisableKeepAlives: true}}}), nil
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
		PartSize: uint64(max(minPartBytes, content.Size()/maxParts)), NumThreads: 1, SendContentMd5: true})
	if err != nil {
		abort(context.WithoutCancel(ctx))
	}
	return s.describe("write", name, err)
}

func (s *s3) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, _, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		err = fs.ErrNotExist
	}
	return body, s.describe("read", name, err)
}

func (s *s3) List(ctx context.Context, prefix, after string, visit func(string, int64)) error {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return s.describe("list", prefix, o.Err)
		}
		if name := strings.TrimPrefix(o.Key, s.prefix); name > after {
			visit(name, o.Size)
		}
	}
	return ctx.Err() // a cancelled listing ends without an error
}

func (s *s3) Has(ctx context.Context, name string) (found bool, err error) {
	err = s.List(ctx, name, "", func(listed string, _ int64) { found = found || listed == name })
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
		return r.StatusCode < http.StatusRequestTimeout
	}
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EROFS) ||
		errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(*tls.CertificateVerificationError))
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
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
