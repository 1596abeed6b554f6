package pemfile

import (
	"bytes"
	"encoding/pem"
	"os"
	"testing"
)

// The files in testdata are one throwaway key, as OpenSSL 3 encrypts it with the passphrase "secret".
func TestEncryptedKeys(t *testing.T) {
	certificates, err := Certificates(read(t, "certificate"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"aes256", "des3-sha1", "aes128-sha512", "scrypt", "traditional"} {
		for passphrase, want := range map[string]error{"secret": nil, "wrong": errPassphrase, "": ErrEncrypted} {
			if _, err := Pair(read(t, name), passphrase, certificates, nil); err != want {
				t.Errorf("%s with %q: got %v, want %v", name, passphrase, err, want)
			}
		}
	}
	if _, err := Pair(read(t, "pbes1"), "secret", certificates, nil); err != errScheme {
		t.Errorf("PBES1: got %v", err)
	}
}

func TestDamagedEncryptedKey(t *testing.T) {
	block, _ := pem.Decode(read(t, "aes256"))
	for i := range block.Bytes {
		damaged := &pem.Block{Type: block.Type, Bytes: bytes.Clone(block.Bytes)}
		damaged.Bytes[i]--
		if key, err := decrypt(damaged, []byte("secret")); (key == nil) == (err == nil) {
			t.Errorf("byte %d: got %T and %v", i, key, err)
		}
	}
}

func FuzzPair(f *testing.F) {
	for _, name := range []string{"aes256", "traditional"} {
		f.Add(append(read(f, name), read(f, "certificate")...))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		certificates, _ := Certificates(data)
		if pair, err := Pair(data, "secret", certificates, certificates); err == nil && !bytes.Equal(pair.Certificate[0], pair.Leaf.Raw) {
			t.Error("the chain does not begin with the leaf")
		}
	})
}

func read(t testing.TB, name string) []byte {
	data, err := os.ReadFile("testdata/" + name + ".pem")
	if err != nil {
		t.Fatal(err)
	}
	return data
}
