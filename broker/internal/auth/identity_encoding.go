package auth

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/strlist"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
)

// An encoded identity starts with its version, kind, local flag and user number. A list of its name,
// password hash and token follows, and ends with its alias if it has one. In place of a token, a
// serviceUser has a list of its tags, IP address, client ID and vhosts.
const (
	identityVersion    = 1
	identityHeaderSize = 3 + 8
)

var (
	errEmbeddedIdentity  = errors.New("the identity of an embedding program is valid only in its own process")
	errMalformedIdentity = errors.New("malformed identity")
)

// MarshalBinary encodes the identity for another node of the cluster. The result may contain a
// password hash. It fails for an identity from Embedded.
func (id *Identity) MarshalBinary() (data []byte, err error) {
	if id.IsEmbedded() {
		return nil, errEmbeddedIdentity
	}
	var token []byte
	if id.token != nil {
		if token, err = id.token.MarshalBinary(); err != nil {
			return nil, err
		}
	}
	if u := id.service; u != nil {
		token = []byte(strlist.Join(append([]string{u.Tags, u.IP, u.ClientID}, u.Vhosts()...)...))
	}
	var local byte
	if id.local {
		local = 1
	}
	data = binary.BigEndian.AppendUint64([]byte{identityVersion, byte(id.kind), local}, id.number)
	fields := []string{id.Name, id.hash, string(token)}
	if id.alias != "" {
		fields = append(fields, id.alias)
	}
	return append(data, strlist.Join(fields...)...), nil
}

// UnmarshalBinary decodes the result of MarshalBinary into an identity that is not in use yet, and
// leaves it unchanged on error. It checks no credentials, so data must come from a trusted node.
func (id *Identity) UnmarshalBinary(data []byte) error {
	if len(data) < identityHeaderSize {
		return errMalformedIdentity
	}
	if data[0] != identityVersion {
		return fmt.Errorf("identity has version %d, but this node supports only version %d", data[0], identityVersion)
	}
	kind := identityKind(data[1])
	if kind == embeddingProgram {
		return errEmbeddedIdentity
	}
	fields, err := strlist.Split(string(data[identityHeaderSize:]))
	if err != nil || len(fields) < 3 || len(fields) > 4 || kind > serviceUser || data[2] > 1 ||
		kind == tokenUser && fields[2] == "" || kind == anonymousClient && fields[2] != "" {
		return errMalformedIdentity
	}
	decoded := Identity{Name: fields[0], kind: kind, local: data[2] == 1, number: binary.BigEndian.Uint64(data[3:]), hash: fields[1]}
	if len(fields) == 4 {
		decoded.alias = fields[3]
	}
	if kind == serviceUser {
		login, err := strlist.Split(fields[2])
		if err != nil || len(login) < 3 {
			return errMalformedIdentity
		}
		decoded.service = &webservice.User{Name: decoded.Name, Tags: login[0], IP: login[1], ClientID: login[2],
			Decisions: new(webservice.Decisions)}
		for _, vhost := range login[3:] {
			decoded.service.SetVhost(vhost, true)
		}
	} else if fields[2] != "" {
		decoded.token = new(oauth.Token)
		if err := decoded.token.UnmarshalBinary([]byte(fields[2])); err != nil {
			return fmt.Errorf("%w: %w", errMalformedIdentity, err)
		}
	}
	*id = decoded
	return nil
}
