package password

import (
	"crypto"
	_ "crypto/md5" // The blank imports register the digests in saltedDigests.
	_ "crypto/sha256"
	_ "crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

const (
	rabbitPrefix     = "rabbit_password_hashing_"
	rabbitSaltLength = 4
)

var saltedDigests = map[string]crypto.Hash{
	SHA256: crypto.SHA256,
	SHA512: crypto.SHA512,
	MD5:    crypto.MD5,
}

// salted is a decoded RabbitMQ hash.
type salted struct {
	algorithm string
	raw       []byte // the salt, then the digest of the salt and the password
}

// parseSalted decodes text. The algorithm must be a key of saltedDigests.
func parseSalted(algorithm, text string) (salted, error) {
	raw, err := decodeBase64(text)
	if err != nil {
		return salted{}, errors.New("the password hash is not base64; copy it unchanged from an export")
	}
	want := rabbitSaltLength + saltedDigests[algorithm].Size()
	if len(raw) == want {
		return salted{algorithm, raw}, nil
	}
	remedy := "copy it unchanged from an export"
	if other := AlgorithmOf(text); other != "" {
		remedy = "set the hashing algorithm to " + other
	}
	return salted{}, fmt.Errorf("the password hash decodes to %d bytes, but %s needs %d; %s",
		len(raw), algorithm, want, remedy)
}

// decodeBase64 accepts standard base64 with or without padding.
func decodeBase64(text string) ([]byte, error) {
	return base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "="))
}

func (s salted) hash() Hash { return Hash{s.algorithm, base64.StdEncoding.EncodeToString(s.raw)} }

func newSalted(algorithm string, salt [rabbitSaltLength]byte, password string) salted {
	digest := saltedDigests[algorithm].New()
	digest.Write(salt[:])
	digest.Write([]byte(password))
	return salted{algorithm, digest.Sum(salt[:])}
}

func (s salted) matches(password string) bool {
	other := newSalted(s.algorithm, [rabbitSaltLength]byte(s.raw), password)
	return subtle.ConstantTimeCompare(other.raw, s.raw) == 1
}

// ForRabbitMQ returns the SHA-256 hash of a password in RabbitMQ's format. It is for exports only,
// because it is fast to guess.
func ForRabbitMQ(salt [rabbitSaltLength]byte, password string) Hash {
	return newSalted(SHA256, salt, password).hash()
}

// AlgorithmOf returns the RabbitMQ algorithm whose hashes have the length of text, or "".
func AlgorithmOf(text string) string {
	raw, _ := decodeBase64(trim(text))
	for algorithm, digest := range saltedDigests {
		if len(raw) == rabbitSaltLength+digest.Size() {
			return algorithm
		}
	}
	return ""
}

// matchesSalted reports whether h is a valid RabbitMQ hash of password.
func (h Hash) matchesSalted(password string) bool {
	if _, ok := saltedDigests[h.Algorithm]; !ok {
		return false
	}
	s, err := parseSalted(h.Algorithm, h.Text)
	return err == nil && s.matches(password)
}
