package auth

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
)

var encodableIdentities = []*Identity{
	{kind: anonymousClient, local: true},
	{Name: "guest", kind: defaultUser, local: true},
	{Name: "al\xffice", kind: storedUser, number: 1 << 40, hash: test12},
	{Name: "bob", kind: tokenUser, token: &oauth.Token{User: "bob", Expires: time.Unix(2e9, 0).UTC(), Tags: []string{"management"}}},
	serviceIdentity(),
}

func serviceIdentity() *Identity {
	u := &webservice.User{Name: "bot", Tags: "a b", IP: "192.0.2.1", ClientID: "c1", Decisions: new(webservice.Decisions)}
	u.SetVhost("/", true)
	return &Identity{Name: u.Name, kind: serviceUser, service: u}
}

func expectRoundTrip(t testing.TB, id *Identity) []byte {
	t.Helper()
	data, err := id.MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	got := new(Identity)
	if err := got.UnmarshalBinary(data); err != nil || !reflect.DeepEqual(got, id) {
		t.Fatalf("decoded %+v, %v; want %+v", got, err, id)
	}
	return data
}

func TestIdentitySurvivesEncoding(t *testing.T) {
	if n := reflect.TypeFor[Identity]().NumField(); n != 10 {
		t.Fatalf("Identity has %d fields: encode the new ones", n)
	}
	expectRoundTrip(t, &Identity{Name: "a", kind: storedUser, alias: "a@example.com"})
	for _, id := range encodableIdentities {
		data := expectRoundTrip(t, id)
		for n := range len(data) {
			if new(Identity).UnmarshalBinary(data[:n]) == nil {
				t.Fatalf("accepted the first %d of %d bytes", n, len(data))
			}
		}
	}
}

func TestIdentityEncodingIsStable(t *testing.T) {
	const want = "\x01\x02\x01\x00\x00\x00\x00\x00\x00\x00\x07\x01a\x01h\x00"
	if got := expectRoundTrip(t, &Identity{Name: "a", kind: storedUser, local: true, number: 7, hash: "h"}); string(got) != want {
		t.Fatalf("encoded as %q, want %q", got, want)
	}
}

func TestEmbeddedIdentityDoesNotTravel(t *testing.T) {
	if _, err := Embedded("program").MarshalBinary(); !errors.Is(err, errEmbeddedIdentity) {
		t.Errorf("MarshalBinary returned %v", err)
	}
	data := expectRoundTrip(t, encodableIdentities[1])
	data[1] = byte(embeddingProgram)
	if err := new(Identity).UnmarshalBinary(data); !errors.Is(err, errEmbeddedIdentity) {
		t.Errorf("UnmarshalBinary returned %v", err)
	}
}

func FuzzIdentityEncoding(f *testing.F) {
	for _, id := range encodableIdentities {
		f.Add(expectRoundTrip(f, id))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var id Identity
		if id.UnmarshalBinary(data) != nil {
			return
		}
		// A stored user has a token too if the token only served to log in.
		if id.IsEmbedded() || id.IsToken() && (id.token == nil) == (id.service == nil) || id.kind == anonymousClient && id.token != nil {
			t.Fatalf("decoded %+v", id)
		}
		expectRoundTrip(t, &id)
	})
}
