package pki

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
)

const gossipKeyBytes = 32 // selects AES-256

// generation is one set of a cluster's secrets. The CAs are separate, so that a client's
// certificate never admits a node.
type generation struct {
	number    int
	clientCA  *keyPair // signs the certificates of users, and those that nodes present to clients
	clusterCA *keyPair // signs the certificates that nodes present to each other
	gossipKey string   // base64
}

// newGeneration creates secrets. If clientCA is not nil, it is carried over.
func newGeneration(number int, clientCA *keyPair) (g *generation, err error) {
	key := make([]byte, gossipKeyBytes)
	_, _ = rand.Read(key)
	g = &generation{number: number, clientCA: clientCA, gossipKey: base64.StdEncoding.EncodeToString(key)}
	if clientCA == nil {
		if g.clientCA, err = newCA("Warren client CA"); err != nil {
			return nil, err
		}
	}
	g.clusterCA, err = newCA("Warren cluster CA")
	return g, err
}

func (g *generation) dir(parent string) string { return filepath.Join(parent, strconv.Itoa(g.number)) }

// write stores the generation under parent. Its directory appears only once it is complete.
func (g *generation) write(parent string) error {
	staging, err := os.MkdirTemp(parent, ".new-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	if err := errors.Join(
		g.clientCA.write(staging, caFile, caKeyFile),
		g.clusterCA.write(staging, clusterCAFile, clusterCAKeyFile),
		atomicfile.Replace(filepath.Join(staging, gossipFile), []byte(g.gossipKey+"\n"), secretFile),
	); err != nil {
		return err
	}
	return os.Rename(staging, g.dir(parent))
}

// remove deletes the generation. It is renamed first, so that no partial generation remains.
func (g *generation) remove(parent string) error {
	doomed := filepath.Join(parent, ".old-"+strconv.Itoa(g.number))
	if err := os.Rename(g.dir(parent), doomed); err != nil {
		return err
	}
	return os.RemoveAll(doomed)
}

func readGeneration(parent string, number int) (g *generation, err error) {
	g = &generation{number: number}
	dir := g.dir(parent)
	if g.clientCA, err = readCA(dir, caFile, caKeyFile); err != nil {
		return nil, err
	}
	if g.clusterCA, err = readCA(dir, clusterCAFile, clusterCAKeyFile); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, gossipFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w; restore it from a backup", err)
	}
	g.gossipKey = string(bytes.TrimSpace(text))
	if key, err := base64.StdEncoding.DecodeString(g.gossipKey); err != nil || len(key) != gossipKeyBytes {
		return nil, fmt.Errorf("%s does not hold one gossip key: restore it from a backup", path)
	}
	return g, nil
}
