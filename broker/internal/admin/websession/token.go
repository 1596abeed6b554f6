package websession

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"time"
)

const (
	keyBytes    = 32 // AES-256
	expiryBytes = 8  // Unix seconds, big-endian, before the credentials
)

var encoding = base64.RawURLEncoding

func newKey() string {
	secret := make([]byte, keyBytes)
	rand.Read(secret) // never fails
	return encoding.EncodeToString(secret)
}

// sessionID identifies the session of a key, through all renewals. It uses the key's bytes, because
// several texts decode to them.
func sessionID(key string) string {
	secret, _ := encoding.DecodeString(key) // an invalid key opens no session
	return fmt.Sprintf("%x", sha256.Sum256(secret))
}

// seal encrypts credentials, such as the value of an Authorization header. It returns "" if the key
// is invalid.
func seal(credentials, key string, expires time.Time) string {
	aead, err := newAEAD(key)
	if err != nil {
		return ""
	}
	plain := append(binary.BigEndian.AppendUint64(nil, uint64(expires.Unix())), credentials...)
	return encoding.EncodeToString(aead.Seal(nil, nil, plain, nil))
}

// unseal returns the credentials in a token, or "" if the token or key is invalid or has expired.
func unseal(token, key string, now time.Time) string {
	sealed, err := encoding.DecodeString(token)
	if err != nil {
		return ""
	}
	aead, err := newAEAD(key)
	if err != nil {
		return ""
	}
	plain, err := aead.Open(nil, nil, sealed, nil)
	if err != nil || len(plain) < expiryBytes || now.Unix() >= int64(binary.BigEndian.Uint64(plain)) {
		return ""
	}
	return string(plain[expiryBytes:])
}

func newAEAD(key string) (cipher.AEAD, error) {
	secret, err := encoding.DecodeString(key)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
