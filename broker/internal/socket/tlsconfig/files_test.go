package tlsconfig_test

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

func TestContentsInPlaceOfAPathAreNotQuoted(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	pair := ca.Issue(t, "node")
	good, key := ca.Write(t, pair), string(pair.KeyPEM)
	_, body, _ := strings.Cut(key, "\n")
	for _, text := range []string{key, strings.ReplaceAll(key, "\n", `\n`), body,
		base64.StdEncoding.EncodeToString(pair.KeyPEM)} {
		for role, files := range map[tlsconfig.Role]tlsconfig.Files{
			tlsconfig.CertFile: {Cert: text, Key: good.Key},
			tlsconfig.KeyFile:  {Cert: good.Cert, Key: text},
			tlsconfig.CAFile:   {Cert: good.Cert, Key: good.Key, CA: text},
		} {
			_, err := tlsconfig.Load(files, nil)
			bad, ok := errors.AsType[*tlsconfig.FileError](err)
			want := string(role) + " file: give the name of a file, not its contents"
			if !ok || bad.Role != role || bad.Path != "" || err.Error() != want {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}
}
