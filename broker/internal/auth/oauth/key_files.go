package oauth

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"os"

	"github.com/go-jose/go-jose/v4"

	"github.com/warrenmq/warren/cluster/pemfile"
)

const maxFileBytes = 4 << 20

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(text) > maxFileBytes {
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB", path, maxFileBytes>>20)
	}
	return bytes.TrimPrefix(text, byteOrderMark), err
}

// readKeyFiles returns the signing keys in files that each hold at least one.
func readKeyFiles(paths []string) (p published, _ error) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe would block logins
			return p, fmt.Errorf("%s is not a regular file", path)
		}
		text, err := readFile(path)
		if err != nil {
			return p, err
		}
		keys, err := parseKeyFile(text)
		if err != nil {
			return p, fmt.Errorf("%s %w", path, err)
		}
		if len(keys) == 0 {
			return p, fmt.Errorf("%s has no usable public key or certificate (%s)", path, acceptedKeys)
		}
		if p.Keys = append(p.Keys, keys...); len(p.Keys) > maxKeys {
			return p, fmt.Errorf("the key files have more than %d keys", maxKeys)
		}
	}
	return p, nil
}

// parseKeyFile parses a JWK set, or PEM public keys and certificates.
func parseKeyFile(text []byte) (keys []jose.JSONWebKey, _ error) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return parseKeys(text)
	}
	blocks, err := pemfile.Blocks(text)
	for _, block := range blocks {
		if key := pemKey(block); canVerify(key) {
			keys = append(keys, key)
		}
	}
	return keys, err
}

func pemKey(block *pem.Block) jose.JSONWebKey {
	if c, err := x509.ParseCertificate(block.Bytes); err == nil {
		return jose.JSONWebKey{Key: c.PublicKey}
	}
	if key, err := x509.ParsePKCS1PublicKey(block.Bytes); err == nil {
		return jose.JSONWebKey{Key: key}
	}
	if key, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
		return jose.JSONWebKey{Key: key}
	}
	return jose.JSONWebKey{}
}
