package config

import (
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
	if len(dirs) == 0 {
		return
	}
	given := IsGiven(ctx, "data-dir")
	fromFile := slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool {
		return p.Resolved && p.Flag != nil && p.Flag.Name == "data-dir"
	})
	if !given && !holdsNode(s.DataDir) {
		s.DataDir = dirs[max(0, slices.IndexFunc(dirs, holdsNode))]
	} else if given && !fromFile {
		return
	}
	for _, dir := range dirs {
		if holdsNode(dir) && !sameDirectory(dir, s.DataDir) {
			s.problems = append(s.problems, "--data-dir: "+explainOtherDirectory(dir, s.DataDir))
		}
	}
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

func sameDirectory(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
