package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxSecretBytes is the size limit of a secret's file. It has room for a large token.
const maxSecretBytes = 64 << 10

// ReadSecret returns the password or token in a file. See ParseSecret.
func ReadSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	secret, err := ParseSecret(f)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return secret, nil
}

// ParseSecret reads one line of text, without a byte order mark or trailing blank lines. Spaces in
// the line are part of the secret. Its errors never quote the input.
func ParseSecret(r io.Reader) (string, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxSecretBytes+1))
	if err != nil {
		return "", err
	}
	if len(data) > maxSecretBytes {
		return "", fmt.Errorf("the secret is longer than %d bytes", maxSecretBytes)
	}
	if data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data); err != nil {
		return "", fmt.Errorf("the secret is not valid text: %w", err)
	}
	if end := bytes.IndexAny(data, "\r\n"); end >= 0 && len(bytes.TrimSpace(data[end:])) == 0 {
		data = data[:end]
	}
	switch {
	case len(data) == 0:
		return "", errors.New("the secret is empty")
	case bytes.ContainsAny(data, "\r\n\x00"):
		return "", errors.New("the secret must be one line of text")
	}
	return string(data), nil
}
