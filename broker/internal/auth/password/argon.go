package password

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/argon2"
)

// The sizes in a new hash, in bytes.
const (
	saltLength = 16
	keyLength  = 32
)

// The limits of an imported hash. They bound the cost of one login attempt.
const (
	maxMemory     = 64 << 10 // KiB
	minLaneMemory = 8        // KiB, required by argon2
	maxPasses     = 10
	maxLanes      = 16
	minSaltLength = 8
	minKeyLength  = 16
	maxPartLength = 64 // of the salt and of the key
)

const costFormat = "m=%d,t=%d,p=%d"

// cost holds the argon2 parameters. The memory is in KiB.
type cost struct{ memory, passes, lanes uint32 }

var defaultCost = cost{memory: 19 << 10, passes: 2, lanes: 1}

func (c cost) String() string { return fmt.Sprintf(costFormat, c.memory, c.passes, c.lanes) }

// argon is a decoded argon2id hash.
type argon struct {
	cost      cost
	salt, key []byte
}

var errArgonFormat = errors.New("the password hash is not in argon2id's PHC format; " +
	"use $argon2id$v=19$m=MEMORY,t=PASSES,p=LANES$SALT$KEY, with the salt and key in base64")

func parseArgon(text string) (argon, error) {
	rest, ok := strings.CutPrefix(text, "$argon2id$v=19$")
	fields := strings.Split(rest, "$")
	if !ok || len(fields) != 3 {
		return argon{}, errArgonFormat
	}
	var c cost
	_, costErr := fmt.Sscanf(fields[0], costFormat, &c.memory, &c.passes, &c.lanes)
	salt, saltErr := decodeBase64(fields[1])
	key, keyErr := decodeBase64(fields[2])
	// Sscanf ignores trailing text, which the comparison detects.
	if costErr != nil || saltErr != nil || keyErr != nil || c.String() != fields[0] {
		return argon{}, errArgonFormat
	}
	for _, limit := range []struct {
		name             string
		value, low, high int64
	}{
		{"number of lanes (p)", int64(c.lanes), 1, maxLanes},
		{"number of passes (t)", int64(c.passes), 1, maxPasses},
		{"memory in KiB (m)", int64(c.memory), minLaneMemory * int64(c.lanes), maxMemory},
		{"salt length in bytes", int64(len(salt)), minSaltLength, maxPartLength},
		{"key length in bytes", int64(len(key)), minKeyLength, maxPartLength},
	} {
		if limit.value < limit.low || limit.value > limit.high {
			return argon{}, fmt.Errorf("the argon2id hash's %s must be from %d to %d; "+
				"hash the password again, or give the password itself", limit.name, limit.low, limit.high)
		}
	}
	return argon{c, salt, key}, nil
}

func (a argon) hash() Hash {
	encode := base64.RawStdEncoding.EncodeToString
	return Hash{Argon2id, fmt.Sprintf("$argon2id$v=19$%s$%s$%s", a.cost, encode(a.salt), encode(a.key))}
}

// derive is the slow hash. It returns the key of password for a's cost, salt and key length.
func (a argon) derive(password string) []byte {
	c := a.cost
	return argon2.IDKey([]byte(password), a.salt, c.passes, c.memory, uint8(c.lanes), uint32(len(a.key)))
}

// blankArgon has the default cost and a key of zeros, for which no password can be found.
func blankArgon(salt []byte) argon { return argon{defaultCost, salt, make([]byte, keyLength)} }

// Decoy returns a hash that matches no password and is as slow to verify as a new one. It is always
// the same hash, so a caller that has a user name should use [DecoyFor].
func Decoy() Hash { return DecoyFor("") }

// DecoyFor returns the decoy for an unknown user. Each name has its own, because a Hasher remembers
// wrong passwords per hash: with a shared decoy, a password tried for one unknown name would be
// refused faster for all other unknown names than for existing users.
func DecoyFor(user string) Hash {
	salt := digestOf("decoy", user)
	return blankArgon(salt[:saltLength]).hash()
}
