package server

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
)

const (
	// maxGossipKeys limits the keys that are tried for each packet.
	maxGossipKeys     = 8
	maxGossipKeysFile = 64 << 10 // bytes
)

// gossipKeys holds the last valid contents of a gossip.keys file. It is safe for concurrent use.
type gossipKeys struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex // guards the fields below
	keys    [][]byte
	problem string // why the file on disk is not in use, as last logged
}

func loadGossipKeys(path string, log *slog.Logger) (*gossipKeys, error) {
	keys, err := readGossipKeys(path)
	if err != nil {
		return nil, err
	}
	return &gossipKeys{path: path, log: log, keys: keys}, nil
}

// current reads the file and returns its keys, or the previous ones if it cannot be used.
func (g *gossipKeys) current() [][]byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	keys, err := readGossipKeys(g.path)
	if err != nil {
		if g.problem != err.Error() {
			g.problem = err.Error()
			g.log.Warn("keeping the previous gossip keys", "error", err)
		}
		return g.keys
	}
	if g.problem = ""; !slices.EqualFunc(keys, g.keys, bytes.Equal) {
		g.keys = keys
		g.log.Info("reloaded the gossip keys", "file", g.path, "keys", len(keys))
	}
	return g.keys
}

func readGossipKeys(path string) ([][]byte, error) {
	text, err := readSmallFile(path, maxGossipKeysFile)
	if err != nil {
		return nil, fmt.Errorf("gossip key file %q cannot be read: %w; copy it from this node's directory "+
			"of warren tls init, readable for the node's user", path, err)
	}
	keys, err := parseGossipKeys(string(text))
	if err != nil {
		return nil, fmt.Errorf("gossip key file %q %w", path, err)
	}
	return keys, nil
}

// readSmallFile reads a regular file of at most limit bytes. Its errors omit the path.
func readSmallFile(path string, limit int64) (text []byte, err error) {
	defer func() {
		if e, ok := errors.AsType[*os.PathError](err); ok {
			err = e.Err
		}
	}()
	switch info, err := os.Stat(path); { // opening a named pipe would block
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > limit:
		return nil, fmt.Errorf("not a regular file of at most %d KiB", limit>>10)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

// parseGossipKeys parses one base64 key per line. It skips blank lines and comments, which start
// with '#'. Its errors never quote the text.
func parseGossipKeys(text string) (keys [][]byte, err error) {
	text = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(line, "="))
		if n := len(key); err != nil || n != 16 && n != 24 && n != 32 {
			return nil, fmt.Errorf("has no valid key on line %d; each line must be 16, 24 or 32 bytes in base64, "+
				"as UTF-8 text", i+1)
		}
		if keys = append(keys, key); len(keys) > maxGossipKeys {
			return nil, fmt.Errorf("has more than %d keys; remove those that no node encrypts with", maxGossipKeys)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("has no key; copy it again from this node's directory of warren tls init")
	}
	return keys, nil
}
