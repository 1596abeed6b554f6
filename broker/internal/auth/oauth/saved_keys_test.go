package oauth

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestSavedKeysServeOnlyDuringAnOutage(t *testing.T) {
	issuer := oauthtest.New(t)
	config := configFor(issuer)
	config.Files, config.Dir = vfs.OS{}, t.TempDir()
	config.Issuer += "/" // so the token's iss is known only from discovery
	restart := func(down bool, raw string, want error) {
		t.Helper()
		issuer.SetDown(down)
		expect(t, newVerifier(t, config), raw, want)
	}
	old, path := issuer.Token("bob"), filepath.Join(config.Dir, savedKeysName)
	restart(false, old, nil)
	restart(true, old, nil)

	other := config
	other.JWKSURL = issuer.URL + "/elsewhere"
	expect(t, newVerifier(t, other), old, ErrUnavailable)

	noError(t, os.Truncate(path, 20))
	restart(true, old, ErrUnavailable)
	restart(false, old, nil)
	restart(true, old, nil)

	// A withdrawn key does not return, even if the new ones cannot be saved.
	noError(t, os.Mkdir(path+".tmp", 0o700))
	issuer.Rotate()
	issuer.WithdrawOldKeys()
	restart(false, old, ErrUnknownKey)
	restart(true, old, ErrUnavailable)
}

// Every later release must read this fixture.
func TestSavedKeysFormat(t *testing.T) {
	p, err := (&savedKeys{files: vfs.OS{}, dir: "testdata", source: "https://id.example"}).load()
	if err != nil || p == nil || p.Issuer != "https://id.example/" || len(p.Keys) != 1 || !canVerify(p.Keys[0]) {
		t.Errorf("got %+v and %v", p, err)
	}
}
