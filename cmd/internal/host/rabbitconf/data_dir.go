package rabbitconf

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// dataParents returns the directories that may be RabbitMQ's data volume, innermost first.
func (s Site) dataParents() []string {
	if dir := s.variable("MNESIA_DIR"); dir != "" {
		return []string{dir}
	}
	base := cmp.Or(s.variable("MNESIA_BASE"), filepath.Join(s.home, "mnesia"))
	list := []string{filepath.Join(base, s.NodeName()), base}
	if s.variable("MNESIA_BASE") != "" {
		return list
	}
	list = append(list, s.home)
	isUsed := func(parent string) bool { return exists(filepath.Join(parent, "warren")) }
	if s.bitnami.data != "" && !slices.ContainsFunc(list, isUsed) {
		return []string{s.bitnami.data}
	}
	return list
}

// dataDirs returns the places at which Warren's data may be. The first is the one for a new node.
func (s Site) dataDirs() (list []string) {
	parents := s.dataParents()
	for i, parent := range parents {
		if isDir(parent) || i == len(parents)-1 {
			list = append(list, filepath.Join(parent, "warren"))
		}
	}
	return list
}

// DataDir returns Warren's data directory. A new one is in the innermost of RabbitMQ's directories
// that exists, so that it is on the volume wherever that is mounted.
func (s Site) DataDir() string {
	if dir := s.env["WARREN_DATA_DIR"]; dir != "" {
		return dir
	}
	dirs := s.dataDirs()
	wasReset := func(dir string) bool { return exists(filepath.Join(dir, "lock")) }
	for _, isChosen := range []func(string) bool{holdsWarren, wasReset, exists} {
		if i := slices.IndexFunc(dirs, isChosen); i >= 0 {
			return dirs[i]
		}
	}
	return dirs[0]
}

func holdsWarren(dir string) bool { return exists(filepath.Join(dir, "identity")) }

func holdsRabbitMQ(dir string) bool {
	return isDir(dir) && slices.ContainsFunc([]string{"msg_stores", "msg_store_persistent", "quorum", "coordination", "stream",
		"schema.DAT", "cluster_nodes.config", "nodes_running_at_shutdown", "rabbit_serial", "node-type.txt"},
		func(name string) bool { return exists(filepath.Join(dir, name)) })
}

// CheckData returns an error if a node in DataDir would start without messages that the site has.
func (s Site) CheckData() error {
	if s.env["WARREN_DATA_DIR"] != "" {
		return nil
	}
	own := s.DataDir()
	for _, parent := range s.dataParents() {
		dirs := []string{parent}
		children, _ := os.ReadDir(parent) // a container has another node name each time
		for _, child := range children {
			if strings.Contains(child.Name(), "@") && isDir(filepath.Join(parent, child.Name())) {
				dirs = append(dirs, filepath.Join(parent, child.Name()))
			}
		}
		for _, dir := range dirs {
			if !holdsWarren(own) && holdsRabbitMQ(dir) {
				return fmt.Errorf("%s holds RabbitMQ's data, which Warren cannot read and has not changed; to keep the messages, "+
					"run both brokers and use warren migrate (docs/start/migrating.md); to start empty, use another volume or "+
					"move that directory away", dir)
			}
			if other := filepath.Join(dir, "warren"); other != own && isDir(other) && holdsWarren(other) {
				return fmt.Errorf("the data directory is %s, but %s holds a node's data; move it, or choose with WARREN_DATA_DIR", own, other)
			}
		}
	}
	return nil
}
