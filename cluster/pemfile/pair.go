package pemfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxChain limits the certificates that are put in order, and so the signatures that are checked.
const maxChain = 16

// Errors of Pair to which callers add advice.
var (
	ErrEncrypted = errors.New("is encrypted")
	ErrMismatch  = errors.New("does not match any certificate")
)

// Pair returns the first private key in a file with its certificate, which may be anywhere among
// certificates. The chain is put in order and completed from cas. passphrase may be "". Errors are
// about the key's file.
func Pair(keyFile []byte, passphrase string, certificates, cas []*x509.Certificate) (tls.Certificate, error) {
	key, err := privateKey(keyFile, passphrase)
	if err != nil {
		return tls.Certificate{}, err
	}
	public := key.Public().(interface{ Equal(crypto.PublicKey) bool }) // promised by package crypto
	i := slices.IndexFunc(certificates, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) })
	if i < 0 {
		return tls.Certificate{}, ErrMismatch
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: certificates[i]}
	for _, c := range chain(pair.Leaf, certificates, cas) {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, nil
}

// ClientPair is Pair for the contents of three files. Its errors are whole sentences. caFile only
// completes the chain, so it may be nil or invalid.
func ClientPair(certFile, keyFile, caFile []byte, passphrase string) (tls.Certificate, error) {
	certificates, err := Certificates(certFile)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("the certificate file %w", err)
	}
	cas, _ := Certificates(caFile)
	pair, err := Pair(keyFile, passphrase, certificates, cas)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("the private key %w", err)
	}
	return pair, nil
}

// chain returns leaf, its issuers, and the rest of given, which may offer a path to another root.
// It adds no root and no expired certificate from cas.
func chain(leaf *x509.Certificate, given, cas []*x509.Certificate) []*x509.Certificate {
	candidates := slices.Concat(given, slices.DeleteFunc(slices.Concat(verifiedPath(leaf, given, cas), cas), isRoot))
	path, now := []*x509.Certificate{leaf}, time.Now()
	inPath := func(c *x509.Certificate) bool { return slices.ContainsFunc(path, c.Equal) }
	for last := leaf; len(path) < maxChain && !isRoot(last); last = path[len(path)-1] {
		i := slices.IndexFunc(candidates, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, last.RawIssuer) && now.Before(c.NotAfter) && !inPath(c) &&
				last.CheckSignatureFrom(c) == nil
		})
		if i < 0 {
			break
		}
		path = append(path, candidates[i])
	}
	return append(path, slices.DeleteFunc(slices.Clone(given), inPath)...)
}

func isRoot(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

// verifiedPath returns a path from leaf to a root in the files, or nil. It decides between the
// certificates of a cross-signed CA.
func verifiedPath(leaf *x509.Certificate, given, cas []*x509.Certificate) []*x509.Certificate {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range slices.Concat(given, cas) {
		if isRoot(c) {
			options.Roots.AddCert(c)
		} else {
			options.Intermediates.AddCert(c)
		}
	}
	if paths, err := leaf.Verify(options); err == nil {
		return paths[0]
	}
	return nil
}

func privateKey(data []byte, passphrase string) (crypto.Signer, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	if i < 0 {
		return nil, fmt.Errorf("contains %.40q but no PRIVATE KEY; check the path", blocks[0].Type)
	}
	block := blocks[i]
	if !strings.HasPrefix(block.Type, "ENCRYPTED") && block.Headers["DEK-Info"] == "" {
		return parseKey(block.Bytes)
	}
	if passphrase == "" {
		return nil, ErrEncrypted
	}
	return decrypt(block, []byte(passphrase))
}

func parseKey(der []byte) (crypto.Signer, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	if key, ok := parsed.(crypto.Signer); ok && err == nil {
		return key, nil
	}
	return nil, errors.New("cannot be used; use an RSA, ECDSA or Ed25519 key")
}
