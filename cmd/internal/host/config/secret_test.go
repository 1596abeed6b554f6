package config

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

func TestParseSecret(t *testing.T) {
	for input, want := range map[string]string{
		"s3 cret ": "s3 cret ", "s3\n": "s3", "\ufeffs3\r\n": "s3", "\xff\xfes\x003\x00\r\x00\n\x00": "s3", "s3\xe9\n": "s3\xe9",
		"s3 \r\n  \n\t": "s3 ", "\ns3": "",
		"": "", "\n": "", "s3\ns3\n": "", "s3\x00": "", strings.Repeat("s3", maxSecretBytes): "",
	} {
		got, err := ParseSecret(strings.NewReader(input))
		if got != want || (err != nil) != (want == "") || err != nil && strings.Contains(err.Error(), "s3") {
			t.Errorf("%.20q: got %.20q and error %v, want %q", input, got, err, want)
		}
	}
}

func FuzzParseSecret(f *testing.F) {
	f.Add("\ufeffsecret\r\n")
	f.Fuzz(func(t *testing.T, input string) {
		got, err := ParseSecret(strings.NewReader(input))
		if err == nil && (got == "" || strings.ContainsAny(got, "\r\n\x00")) {
			t.Errorf("got %q, want one line", got)
		}
	})
}

func TestAccessSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("from-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := Serve{DefaultPassword: guestPassword, Access: Access{DefaultPasswordFile: file, Anonymous: " None", StatusAccess: "LOGIN",
		EventAccess: "Permitted"}}
	var c check
	var config server.Config
	s.checkAccess(&c)
	s.applyAccess(&config)
	if b := config.Broker; len(c.problems) > 0 || b.DefaultPassword != "from-file" || b.Anonymous != "none" ||
		!b.StatusLogin || !b.EventsWithoutTag {
		t.Errorf("got %+v and problems %q", b, c.problems)
	}
	for flag, bad := range map[string]Serve{
		"anonymous":       {Access: Access{Anonymous: "false", StatusAccess: "open"}},
		"status-access":   {Access: Access{StatusAccess: "closed"}},
		"event-access":    {Access: Access{StatusAccess: "open", EventAccess: "all"}},
		"cannot read":     {DefaultPassword: guestPassword, Access: Access{DefaultPasswordFile: file + "missing", StatusAccess: "open"}},
		"cannot be combi": {DefaultPassword: "other", Access: Access{DefaultPasswordFile: file, StatusAccess: "open"}},
	} {
		var c check
		bad.EventAccess = cmp.Or(bad.EventAccess, "monitoring")
		bad.checkAccess(&c)
		if len(c.problems) != 1 || !strings.Contains(c.problems[0], flag) {
			t.Errorf("got problems %q, want one that contains %q", c.problems, flag)
		}
	}
}
