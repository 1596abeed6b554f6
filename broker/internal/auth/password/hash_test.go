package password

import (
	"strings"
	"testing"
)

// The salted hashes are of "test12". argonText, of "password", is a test vector of the argon2
// reference implementation.
const (
	sha256Text = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"
	sha512Text = "kI3GChuNuIYf8lRbCCxZjgjKwsY19ns6+uFO0zcXRBGA/XGJPYD8OWMy7EB8TaOmAzjP2azv84GbINYwX2cDWb4DHnc="
	md5Text    = "kI3GChNpte2FApYFXScl+0dIluk="
	argonText  = "$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4"
)

var accepted = []struct {
	algorithm, text string
	want            Hash
}{
	{"", sha256Text, Hash{SHA256, sha256Text}},
	{SHA256, "\ufeff" + sha256Text + "\r\n", Hash{SHA256, sha256Text}},
	{"sha256", sha256Text, Hash{SHA256, sha256Text}},
	{"SHA512", sha512Text, Hash{SHA512, sha512Text}},
	{" Sha-512\n", sha512Text[:76] + "\n" + sha512Text[76:], Hash{SHA512, sha512Text}},
	{strings.ToUpper(MD5), md5Text, Hash{MD5, md5Text}},
	{"md5", strings.TrimRight(md5Text, "="), Hash{MD5, md5Text}},
	{"", argonText, Hash{Argon2id, argonText}},
	{"Argon2id", argonText + "=", Hash{Argon2id, argonText}},
	{"", "", Hash{SHA256, ""}},
	{Argon2id, "", Hash{Argon2id, ""}},
}

func argonWith(old, replacement string) string {
	return strings.Replace(argonText, old, replacement, 1)
}

var refused = []struct{ algorithm, text, want string }{
	{"bcrypt", sha256Text, "algorithm is unknown"},
	{sha256Text, sha256Text, "algorithm is unknown"},
	{"", "not base64!", "not base64"},
	{"", sha256Text[:40], "decodes to 30 bytes"},
	{"", sha512Text, "set the hashing algorithm to " + SHA512},
	{SHA512, md5Text, "set the hashing algorithm to " + MD5},
	{SHA256, argonText, "set the hashing algorithm to argon2id"},
	{"", strings.Repeat("A", 1<<10), "longer than 512 bytes"},
	{Argon2id, sha256Text, "PHC format"},
	{"", argonWith("argon2id", "argon2i"), "PHC format"},
	{"", argonWith("v=19", "v=16"), "PHC format"},
	{"", argonWith("p=1", "p=1,data=x"), "PHC format"},
	{"", argonWith("m=256", "m=4294967552"), "PHC format"},
	{"", argonWith("c29t", "c!9t"), "PHC format"},
	{"", argonText + "$", "PHC format"},
	{"", argonWith("m=256", "m=65537"), "(m) must be from 8 to 65536"},
	{"", argonWith("m=256", "m=7"), "(m) must be"},
	{"", argonWith("t=2", "t=0"), "(t) must be"},
	{"", argonWith("t=2", "t=11"), "(t) must be"},
	{"", argonWith("p=1", "p=0"), "(p) must be"},
	{"", argonWith("p=1", "p=257"), "(p) must be"},
	{"", argonWith("c29tZXNhbHQ", "c29t"), "salt length"},
	{"", argonText[:strings.LastIndex(argonText, "$")+1], "key length"},
}

func TestParseNormalizes(t *testing.T) {
	for _, c := range accepted {
		if got, err := Parse(c.algorithm, c.text); got != c.want || err != nil {
			t.Errorf("Parse(%q, %q) = %v, %v; want %v", c.algorithm, c.text, got, err, c.want)
		}
	}
}

func TestParseRefusesWithoutQuotingTheHash(t *testing.T) {
	for _, c := range refused {
		_, err := Parse(c.algorithm, c.text)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Parse(%q, %q): error %v, want %q", c.algorithm, c.text, err, c.want)
		} else if strings.Contains(err.Error(), c.text[len(c.text)-8:]) {
			t.Errorf("the error quotes the hash: %v", err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range accepted {
		f.Add(c.algorithm, c.text)
	}
	for _, c := range refused {
		f.Add(c.algorithm, c.text)
	}
	f.Fuzz(func(t *testing.T, algorithm, text string) {
		hash, err := Parse(algorithm, text)
		if err != nil {
			if hash != (Hash{}) {
				t.Fatalf("got %v with error %v", hash, err)
			}
			return
		}
		if again, err := Parse(hash.Algorithm, hash.Text); again != hash || err != nil {
			t.Fatalf("%v is not canonical: parsed again as %v, %v", hash, again, err)
		}
		if hash.matchesSalted("another password") {
			t.Fatalf("%v matches an unrelated password", hash)
		}
		// argon2 panics on these parameters.
		if a, err := parseArgon(hash.Text); err == nil && (a.cost.passes == 0 || uint8(a.cost.lanes) == 0) {
			t.Fatalf("accepted %v", a.cost)
		}
	})
}
