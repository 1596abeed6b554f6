package server

import (
	"bytes"
	"encoding/base64"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var (
	keyA, keyB   = bytes.Repeat([]byte{0xfb}, 32), bytes.Repeat([]byte{2}, 16)
	textA, textB = base64.StdEncoding.EncodeToString(keyA), base64.StdEncoding.EncodeToString(keyB)
)

func TestGossipKeysAcceptOrdinaryVariations(t *testing.T) {
	for _, text := range []string{
		textA + "\n" + textB, textA + "\r" + textB + "\r", "\ufeff" + textA + "\r\n\r\n\t" + textB + " \r\n",
		"# current\n" + textA + "\n" + strings.TrimRight(textB, "=") + " # old\n",
	} {
		if keys, err := parseGossipKeys(text); err != nil || !slices.EqualFunc(keys, [][]byte{keyA, keyB}, bytes.Equal) {
			t.Errorf("%q: got %x, error %v", text, keys, err)
		}
	}
}

func TestInvalidGossipKeysAreExplainedWithoutQuoting(t *testing.T) {
	path := filepath.Join(t.TempDir(), "gossip.keys")
	if _, err := readGossipKeys(path); err == nil || !strings.Contains(err.Error(), "cannot be read") {
		t.Errorf("missing file: got %v", err)
	}
	for text, want := range map[string]string{
		"\n# none\n": "has no key", textA + "\n" + textA[:40]: "line 2", textA + " " + textB: "line 1",
		strings.Repeat(textA+"\n", maxGossipKeys+1): "more than 8 keys",
		strings.Repeat("\n", maxGossipKeysFile+1):   "at most 64 KiB",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readGossipKeys(path); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), textA[:8]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestUnusableGossipKeysKeepThePreviousOnes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "gossip.keys")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var log strings.Builder
	write(textA)
	keys, err := loadGossipKeys(path, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	write("")
	keys.current() // a second read must not warn again
	if !bytes.Equal(keys.current()[0], keyA) ||
		strings.Count(log.String(), "level=WARN") != 1 {
		t.Errorf("want the previous key and one warning, logged:\n%s", &log)
	}
	write(textB)
	if !bytes.Equal(keys.current()[0], keyB) {
		t.Error("the new key was not loaded")
	}
}

func FuzzParseGossipKeys(f *testing.F) {
	f.Add(textA + "\r\n# old\n" + textB)
	f.Fuzz(func(t *testing.T, text string) {
		keys, err := parseGossipKeys(text)
		if (err == nil) != (len(keys) > 0) || len(keys) > maxGossipKeys ||
			slices.ContainsFunc(keys, func(k []byte) bool { return !slices.Contains([]int{16, 24, 32}, len(k)) }) {
			t.Errorf("got %x, error %v", keys, err)
		}
	})
}
