package oauth

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/strlist"
)

var errEncoding = errors.New("malformed encoding of a verified token")

// MarshalBinary encodes the token for another node of the cluster. The result is not signed.
func (t *Token) MarshalBinary() ([]byte, error) {
	expires, err := t.Expires.UTC().MarshalBinary()
	if err != nil {
		return nil, err
	}
	return []byte(strlist.Join(t.User, string(expires), strlist.Join(t.Tags...), strlist.JoinFunc(t.grants, grant.encode))), nil
}

// UnmarshalBinary decodes the result of MarshalBinary, and leaves t unchanged on error. It verifies
// nothing, so data must come from a trusted node.
func (t *Token) UnmarshalBinary(data []byte) error {
	fields, err := strlist.Split(string(data))
	if err != nil || len(fields) != 4 {
		return errEncoding
	}
	decoded := Token{User: fields[0]}
	if decoded.Expires.UnmarshalBinary([]byte(fields[1])) != nil {
		return errEncoding
	}
	// Package time accepts nanoseconds that are out of range.
	decoded.Expires = time.Unix(decoded.Expires.Unix(), int64(decoded.Expires.Nanosecond())).UTC()
	if decoded.Tags, err = strlist.Split(fields[2]); err != nil {
		return errEncoding
	}
	if decoded.grants, err = strlist.SplitFunc(fields[3], decodeGrant); err != nil {
		return errEncoding
	}
	if len(decoded.Tags)+len(decoded.grants) > maxScopes {
		return ErrTooManyScopes
	}
	*t = decoded
	return nil
}

func (g grant) encode() string {
	return strlist.Join(g.permission, g.vhost.encode(), g.resource.encode(), g.key.encode())
}

func decodeGrant(text string) (grant, error) {
	fields, err := strlist.Split(text)
	if err != nil || len(fields) != 4 {
		return grant{}, errEncoding
	}
	g := grant{permission: fields[0]}
	for i, p := range [...]*pattern{&g.vhost, &g.resource, &g.key} {
		if *p, err = strlist.SplitFunc(fields[1+i], decodeSegment); err != nil {
			return grant{}, err
		}
	}
	if g.vhost == nil || g.resource == nil {
		return grant{}, errEncoding
	}
	return g, nil
}

func (p pattern) encode() string {
	return strlist.JoinFunc(p, func(s segment) string { return strlist.Join(s...) })
}

func decodeSegment(text string) (segment, error) { return strlist.Split(text) }
