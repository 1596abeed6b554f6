package password

import (
	"errors"
	"fmt"
	"strings"
)

// The algorithms, as stored and as listed by the management API.
const (
	Argon2id = "argon2id"
	SHA256   = rabbitPrefix + "sha256"
	SHA512   = rabbitPrefix + "sha512"
	MD5      = rabbitPrefix + "md5"
)

// maxTextLength bounds the input of Parse, in bytes. The longest valid hash is below 256.
const maxTextLength = 512

// Hash is a stored password. An empty or malformed Text matches no password.
type Hash struct{ Algorithm, Text string }

// Parse validates an imported hash and returns it in canonical form. The algorithm may be a short
// name such as "SHA-512", in any case. An empty algorithm means SHA-256, unless text is an argon2id
// hash. Errors quote neither argument.
func Parse(algorithm, text string) (Hash, error) {
	if len(text) > maxTextLength {
		return Hash{}, fmt.Errorf("the password hash is longer than %d bytes; "+
			"copy it unchanged from an export", maxTextLength)
	}
	algorithm, text = trim(algorithm), trim(text)
	isPHC := strings.HasPrefix(text, "$argon2")
	if algorithm == "" && isPHC {
		algorithm = Argon2id
	}
	algorithm, err := canonicalAlgorithm(algorithm)
	switch {
	case err != nil:
		return Hash{}, err
	case text == "":
		return Hash{Algorithm: algorithm}, nil
	case algorithm == Argon2id:
		a, err := parseArgon(text)
		if err != nil {
			return Hash{}, err
		}
		return a.hash(), nil
	case isPHC:
		return Hash{}, fmt.Errorf("the password hash is an argon2 hash, not %s; "+
			"set the hashing algorithm to %s", algorithm, Argon2id)
	}
	s, err := parseSalted(algorithm, text)
	if err != nil {
		return Hash{}, err
	}
	return s.hash(), nil
}

// trim removes a byte order mark and surrounding white space.
func trim(s string) string { return strings.TrimSpace(strings.TrimPrefix(s, "\ufeff")) }

func canonicalAlgorithm(name string) (string, error) {
	switch strings.ToLower(name) {
	case "", SHA256, "sha256", "sha-256":
		return SHA256, nil
	case SHA512, "sha512", "sha-512":
		return SHA512, nil
	case MD5, "md5":
		return MD5, nil
	case Argon2id:
		return Argon2id, nil
	}
	return "", errors.New("the hashing algorithm is unknown; use " +
		Argon2id + ", " + SHA256 + ", " + SHA512 + " or " + MD5)
}
