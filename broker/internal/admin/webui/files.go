package webui

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// FilePrefix is the URL path of the console's files.
const FilePrefix = "/console/"

// styleSheet is the name under which all style sheets are served as one.
const styleSheet = "styles.css"

// contentTypes lists the kinds of file that are served. It does not use package mime, whose result
// depends on the host.
var contentTypes = map[string]string{
	".js":  "text/javascript; charset=utf-8",
	".css": "text/css; charset=utf-8",
	".svg": "image/svg+xml",
}

type file struct {
	content []byte
	etag    string
}

// files returns the console's files by their path below FilePrefix.
var files = sync.OnceValue(func() map[string]file {
	contents := map[string][]byte{}
	// Reading an embedded file system cannot fail. WalkDir visits files in lexical order.
	_ = fs.WalkDir(assets, "assets", func(name string, _ fs.DirEntry, _ error) error {
		if contentTypes[path.Ext(name)] == "" {
			return nil
		}
		content, _ := assets.ReadFile(name)
		if name = strings.TrimPrefix(name, "assets/"); path.Ext(name) == ".css" {
			name = styleSheet
		}
		contents[name] = append(contents[name], content...)
		return nil
	})
	all := make(map[string]file, len(contents))
	for name, content := range contents {
		sum := sha256.Sum256(content)
		all[name] = file{content, fmt.Sprintf(`"%x"`, sum[:12])}
	}
	return all
})

// versionPrefix starts the optional path segment after FilePrefix that names a version of the files.
const versionPrefix = "v-"

// version returns a path segment that changes whenever a file does.
var version = sync.OnceValue(func() string {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files())) {
		fmt.Fprintln(sum, name, files()[name].etag)
	}
	return fmt.Sprintf("%s%x", versionPrefix, sum.Sum(nil)[:6])
})

// ServeFile responds with the file at the request's path. If there is none, it writes nothing and
// returns false. Browsers may keep a file of this node's version for ever. A request for another
// version, as during a rolling upgrade behind a load balancer, gets this version to use once.
func ServeFile(w http.ResponseWriter, r *http.Request) bool {
	name, caching := strings.TrimPrefix(r.URL.Path, FilePrefix), "no-cache"
	if first, rest, _ := strings.Cut(name, "/"); strings.HasPrefix(first, versionPrefix) {
		if name = rest; first == version() {
			caching = "max-age=31536000, immutable"
		}
	}
	f, ok := files()[name]
	if !ok {
		return false
	}
	h := w.Header()
	restrict(h)
	h.Set("Content-Type", contentTypes[path.Ext(name)])
	h.Set("Cache-Control", caching)
	h.Set("ETag", f.etag)
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(f.content))
	return true
}
