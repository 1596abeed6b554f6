package pemfile

import (
	"crypto"
	"crypto/pbkdf2"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"strings"

	"github.com/youmark/pkcs8"
)

// maxIterations limits the derivation of a key to some seconds.
const maxIterations = 10_000_000

var (
	errPassphrase = errors.New("cannot be decrypted; check the passphrase")
	errScheme     = errors.New("is damaged, or encrypted with an unsupported scheme; convert it with openssl pkey -aes256")
)

// decrypt reads a PKCS #8 key with PBES2, or a key in OpenSSL's traditional format.
func decrypt(block *pem.Block, passphrase []byte) (_ crypto.Signer, err error) {
	if block.Headers["DEK-Info"] != "" {
		//lint:ignore SA1019 The format is weak, but users have such files, and no peer supplies them.
		der, err := x509.DecryptPEMBlock(block, passphrase)
		if err != nil && !errors.Is(err, x509.IncorrectPasswordError) {
			return nil, errScheme
		}
		if key, err := parseKey(der); err == nil {
			return key, nil
		}
		return nil, errPassphrase
	}
	defer func() {
		if recover() != nil { // the library does not check the lengths of the IV and the data
			err = errScheme
		}
	}()
	parsed, _, err := pkcs8.ParsePrivateKey(block.Bytes, passphrase)
	if key, ok := parsed.(crypto.Signer); ok {
		return key, nil
	}
	if err != nil && strings.Contains(err.Error(), "incorrect password") { // the library has no error values
		return nil, errPassphrase
	}
	return nil, errScheme
}

// The library's own PBKDF2 parameters lack the key length, which Java writes, and three of the hashes.
func init() {
	pkcs8.RegisterKDF(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12},
		func() pkcs8.KDFParameters { return new(pbkdf2Parameters) })
}

// pbkdf2Parameters is PBKDF2-params of RFC 8018.
type pbkdf2Parameters struct {
	Salt       []byte
	Iterations int
	KeyLength  int                      `asn1:"optional"`
	Function   pkix.AlgorithmIdentifier `asn1:"optional"`
}

var hmacHashes = map[string]crypto.Hash{
	"": crypto.SHA1, "1.2.840.113549.2.7": crypto.SHA1, "1.2.840.113549.2.8": crypto.SHA224,
	"1.2.840.113549.2.9": crypto.SHA256, "1.2.840.113549.2.10": crypto.SHA384, "1.2.840.113549.2.11": crypto.SHA512,
}

func (p *pbkdf2Parameters) DeriveKey(passphrase []byte, size int) ([]byte, error) {
	hash, ok := hmacHashes[p.Function.Algorithm.String()]
	if !ok || p.Iterations > maxIterations {
		return nil, errScheme
	}
	return pbkdf2.Key(hash.New, string(passphrase), p.Salt, p.Iterations, size)
}
