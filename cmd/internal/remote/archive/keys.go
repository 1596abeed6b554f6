package archive

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	ageMagic         = "age-encryption.org/"
	maxIdentityBytes = 1 << 20
)

// Errors of Identities.Decrypt.
var (
	ErrNoKey    = errors.New("it is encrypted with age: give the key with --identity-file")
	ErrWrongKey = errors.New("it is encrypted for another key than those in --identity-file")
)

// NewKey returns the content of a new identity file, and its public key.
func NewKey() (file, public string, err error) {
	//lint:ignore SA1019 age before 1.3 cannot read a post-quantum key, which also combines with no earlier one
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	return fmt.Sprintf("# public key: %s\n%s\n", key.Recipient(), key), key.Recipient().String(), nil
}

// Recipients are the public keys for which files are encrypted. The zero value encrypts nothing.
type Recipients struct {
	keys []age.Recipient
	text string // the same for the same keys
}

// ParseRecipients parses public keys. Its errors do not quote them, as one might be a private key.
func ParseRecipients(texts []string) (r Recipients, err error) {
	for _, text := range slices.Sorted(slices.Values(texts)) {
		text = strings.ToLower(strings.TrimSpace(text))
		//lint:ignore SA1019 existing archives have X25519 keys; post-quantum ones are accepted too
		keys, err := age.ParseRecipients(strings.NewReader(text))
		if err != nil {
			return r, errors.New("expected a public key that begins with age1, as warren archive keygen prints it")
		}
		r.keys, r.text = append(r.keys, keys...), r.text+text+" "
	}
	_, err = r.Encrypt(io.Discard) // age refuses some combinations
	return r, err
}

// Encrypt returns a writer whose Close completes the file, but does not close to.
func (r Recipients) Encrypt(to io.Writer) (io.WriteCloser, error) {
	if len(r.keys) == 0 {
		return plainWriter{to}, nil
	}
	return age.Encrypt(to, r.keys...)
}

type plainWriter struct{ io.Writer }

func (plainWriter) Close() error { return nil }

// Identities are private keys.
type Identities []age.Identity

// ParseIdentities reads a file as age-keygen writes it. Its errors do not quote the content.
func ParseIdentities(file io.Reader) (all Identities, err error) {
	data, err := io.ReadAll(io.LimitReader(transform.NewReader(file, unicode.BOMOverride(transform.Nop)), maxIdentityBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxIdentityBytes {
		return nil, errors.New("the file is larger than 1 MiB")
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data))
	for n, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		keys, err := age.ParseIdentities(strings.NewReader(strings.ToUpper(line)))
		if err != nil {
			return nil, fmt.Errorf("line %d is not a valid private key, which begins with AGE-SECRET-KEY-", n+1)
		}
		all = append(all, keys...)
	}
	if len(all) == 0 {
		return nil, errors.New("the file has no private key")
	}
	return all, nil
}

// Decrypt returns the content of a file that may or may not be encrypted.
func (keys Identities) Decrypt(file io.Reader) (io.Reader, error) {
	in := bufio.NewReader(file)
	switch start, err := in.Peek(len(ageMagic)); {
	case err != nil && err != io.EOF && err != io.ErrUnexpectedEOF:
		return nil, err
	case string(start) != ageMagic:
		return in, nil
	case len(keys) == 0:
		return nil, ErrNoKey
	}
	plain, err := age.Decrypt(in, keys...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, ErrWrongKey
	}
	return plain, err
}
