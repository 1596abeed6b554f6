package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/archive"
	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
)

type s3Flags struct {
	S3Endpoint    string `name:"s3-endpoint" env:"AWS_ENDPOINT_URL_S3,AWS_ENDPOINT_URL" placeholder:"URL" help:"Address of the S3-compatible service (default: Amazon S3)."`
	S3Region      string `name:"s3-region" env:"AWS_REGION,AWS_DEFAULT_REGION" placeholder:"REGION" help:"Region of the bucket (default: ask the service)."`
	S3CA          string `name:"s3-ca" env:"AWS_CA_BUNDLE" placeholder:"FILE" help:"PEM file with the CA of the S3 service (default: the system's CAs)."`
	S3Credentials string `name:"s3-credentials" enum:"env,iam" default:"env" help:"Source of the S3 keys: env for AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or iam for the role of the machine or pod."`

	retrying func(error) // nil if reads are not retried
}

// readRetryTime is how long a read from S3 may make no progress.
const readRetryTime = 3 * time.Minute

// retryReads makes the stores that are opened afterwards outlast an outage, and report it.
func (f *s3Flags) retryReads(messages io.Writer) {
	f.retrying = func(err error) { warn(messages, fmt.Sprintf("%v; retrying for up to %v", err, readRetryTime)) }
}

// sseFlags holds the flags for writing to S3.
type sseFlags struct {
	S3SSE       string `name:"s3-sse" placeholder:"METHOD" help:"Server-side encryption to request for uploads to S3: AES256 or aws:kms (default: the bucket's)."`
	S3SSEKMSKey string `name:"s3-sse-kms-key" placeholder:"ID" help:"KMS key for --s3-sse aws:kms (default: the account's)."`
}

func (f *s3Flags) openStore(location string, sse sseFlags) (_ objstore.Store, err error) {
	config := objstore.S3Config{Endpoint: f.S3Endpoint, Region: f.S3Region, IAM: f.S3Credentials == "iam",
		SSE: sse.S3SSE, KMSKey: sse.S3SSEKMSKey}
	if f.retrying != nil {
		config.RetryFor, config.Retrying = readRetryTime, f.retrying
	}
	if f.S3CA != "" && objstore.IsURL(location) {
		if config.RootCAs, _, err = readCAs("--s3-ca", f.S3CA); err != nil {
			return nil, err
		}
	}
	store, err := objstore.Open(location, config)
	if err != nil {
		return nil, usageErrorf("%w", err)
	}
	return store, nil
}

// locateObject splits a URL into a store and a name, which is empty for a bucket or after a slash.
func (f *s3Flags) locateObject(url string, sse sseFlags) (store objstore.Store, name string, err error) {
	if store, err = f.openStore(url, sse); err != nil || strings.Count(url, "/") < 3 {
		return store, "", err
	}
	prefix, name := path.Split(url)
	store, err = f.openStore(prefix, sse)
	return store, name, err
}

type workDirFlag struct {
	WorkDir string `nonempty:"" placeholder:"DIR" help:"Directory for temporary files, which hold the messages of a replay or a backup for S3 (default: the system's)."`
}

// sourceFlags holds the flags for reading a backup or an archive.
type sourceFlags struct {
	IdentityFile []string `sep:"none" placeholder:"FILE" help:"File with the private key for --encrypt-to, or - for standard input. Repeat the flag for several files."`
	s3Flags

	keys archive.Identities // read once, because a file may be a pipe
}

func (f *sourceFlags) readKeys(stdin io.Reader) error {
	if f.keys != nil {
		return nil
	}
	for _, name := range f.IdentityFile {
		file := stdin
		if strings.Contains(strings.ToUpper(name), "AGE-SECRET-KEY-1") { // an error from Open would show it
			return usageErrorf("--identity-file: give the name of a file, not its contents")
		} else if name != standardStream {
			opened, err := os.Open(name)
			if err != nil {
				return usageErrorf("--identity-file: %w", err)
			}
			defer opened.Close()
			file = opened
		}
		keys, err := archive.ParseIdentities(file)
		if err != nil {
			return usageErrorf("--identity-file %s: %w", name, err)
		}
		f.keys = append(f.keys, keys...)
	}
	return nil
}

// backupInput is a backup that the user has named. It may be encrypted.
type backupInput struct {
	io.Reader
	name  string
	keys  archive.Identities
	close func()
}

// errNotAFile means that a location can only be an archive.
var errNotAFile = errors.New("is not a backup file")

func (f *sourceFlags) openBackup(ctx context.Context, location string, stdin io.Reader) (*backupInput, error) {
	if err := f.readKeys(stdin); err != nil {
		return nil, err
	}
	in := &backupInput{stdin, streamName(location, "standard input"), f.keys, func() {}}
	if location != standardStream {
		file, err := f.openFile(ctx, location)
		if err != nil {
			return nil, err
		}
		in.Reader, in.close = file, func() { _ = file.Close() }
	}
	if f, ok := in.Reader.(*os.File); ok && isInteractive(f) {
		in.close()
		return nil, usageErrorf("%s is a terminal: name a backup file, or redirect the input", in.name)
	}
	return in, nil
}

func (f *sourceFlags) openFile(ctx context.Context, location string) (io.ReadCloser, error) {
	notAFile := fmt.Errorf("%s %w", location, errNotAFile)
	if !objstore.IsURL(location) {
		if info, err := os.Stat(location); err == nil && info.IsDir() {
			return nil, notAFile
		}
		return os.Open(location)
	}
	store, name, err := f.locateObject(location, sseFlags{})
	if err != nil {
		return nil, err
	} else if name == "" {
		return nil, notAFile
	}
	body, err := store.Get(ctx, name)
	if err != nil { // the keys may allow only the names below a prefix
		if errors.Is(err, fs.ErrNotExist) || objstore.Misconfigured(err) && hasObjects(ctx, store, name+"/") {
			return nil, notAFile
		}
		return nil, err
	}
	content := bufio.NewReader(body)
	if _, err := content.Peek(1); err == io.EOF { // some services show a prefix as an empty object
		return nil, errors.Join(notAFile, body.Close())
	}
	return readCloser{content, body}, nil
}

func hasObjects(ctx context.Context, store objstore.Store, prefix string) (found bool) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	_ = store.List(ctx, prefix, "", func(objstore.Entry) { found = true; stop() })
	return found
}

type readCloser struct {
	io.Reader
	io.Closer
}

// check is checkBackup with progress on messages, and with an error that names the input.
func (in *backupInput) check(ctx context.Context, messages io.Writer) (held *backupContents, err error) {
	r := interruptible(ctx, in)
	defer r.Close()
	plain, err := in.keys.Decrypt(r)
	if err == nil {
		held, err = checkBackup(plain, newProgress(messages, "verifying"))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.name, explainTransfer(ctx, err))
	}
	return held, nil
}
