package oauth

import (
	"reflect"
	"testing"
	"time"
)

func encodedToken(t testing.TB) (*Token, []byte) {
	token := withScopes(t, claims{"sub": "*{vhost}"},
		"tag:monitoring", "read:*/*", "write:%2F/{vhost}-{sub}-*/a.*.%FF", "configure://", "read:v/q/")
	token.User, token.Expires = "bob", time.Unix(1<<40, 5).UTC()
	data, err := token.MarshalBinary()
	noError(t, err)
	return token, data
}

func TestTokenSurvivesEncoding(t *testing.T) {
	want, data := encodedToken(t)
	var got Token
	if err := got.UnmarshalBinary(data); err != nil || !reflect.DeepEqual(&got, want) {
		t.Fatalf("decoded %+v, %v; want %+v", got, err, want)
	}
	for n := range len(data) {
		if got.UnmarshalBinary(data[:n]) == nil {
			t.Fatalf("accepted the first %d of %d bytes", n, len(data))
		}
	}
}

func FuzzTokenEncoding(f *testing.F) {
	_, data := encodedToken(f)
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second Token
		if first.UnmarshalBinary(data) != nil {
			return
		}
		for _, g := range first.grants { // must not panic
			first.AllowsTopic(g.permission, "/", "x", "a.b")
		}
		data, err := first.MarshalBinary()
		if err != nil || second.UnmarshalBinary(data) != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("%+v became %+v (%v)", first, second, err)
		}
	})
}
