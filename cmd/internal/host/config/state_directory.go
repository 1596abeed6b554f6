package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/alecthomas/kong"
)

// stateVariable is set by systemd to the directories that StateDirectory= names.
const stateVariable = "STATE_DIRECTORY"

// applyStateDirectory makes systemd's state directory the default data directory. It records a
// problem if the node might start without its data, because earlier releases chose differently: they
// ignored the state directory, and their unit overrode data-dir in the settings file.
func (s *Serve) applyStateDirectory(ctx *kong.Context) {
	dirs := filepath.SplitList(os.Getenv(stateVariable))
	given := IsGiven(ctx, "data-dir")
	s.dataDirChosen = given || len(dirs) > 0
	if len(dirs) == 0 {
		return
	}
	fromFile := slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool {
		return p.Resolved && p.Flag != nil && p.Flag.Name == "data-dir"
	})
	if !given && !holdsNode(s.DataDir) {
		s.DataDir = dirs[max(0, slices.IndexFunc(dirs, holdsNode))]
	} else if given && !fromFile {
		return
	}
	for _, dir := range dirs {
		if holdsNode(dir) && !sameFile(dir, s.DataDir) {
			s.problems = append(s.problems, "--data-dir: "+explainOtherDirectory(dir, s.DataDir))
		}
	}
}

// The settings file and the state directory of deploy/systemd/warren.service.
const (
	serviceSettings = "/etc/warren/warren.toml"
	serviceDataDir  = "/var/lib/warren"
)

// AssumeService applies the defaults of the systemd unit if the settings file is the unit's. It is
// for a command that examines the service from outside.
func (s *Serve) AssumeService() { s.assumeService(serviceSettings) }

func (s *Serve) assumeService(settings string) {
	if !sameFile(s.File, settings) {
		return
	}
	if !s.dataDirChosen {
		s.DataDir = serviceDataDir
	}
	s.AnonymousDefault = cmp.Or(s.AnonymousDefault, "none")
}

func explainOtherDirectory(state, chosen string) string {
	if holdsNode(chosen) {
		return fmt.Sprintf("both %s and the service's state directory %s hold a node's data; move the outdated "+
			"data elsewhere, or choose with WARREN_DATA_DIR", chosen, state)
	}
	return fmt.Sprintf("the settings file names %s, but this node's data is in the service's state directory %s; "+
		"remove data-dir from the file to keep using that, or move its contents to %[1]s", chosen, state)
}

// holdsNode reports whether a node has run on a directory. It looks for the identity file, which is
// the first that a node writes.
func holdsNode(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "identity"))
	return err == nil
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
