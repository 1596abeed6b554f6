package webui

import (
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

func get(name, etag string) (response *httptest.ResponseRecorder, found bool) {
	response, request := httptest.NewRecorder(), httptest.NewRequest("GET", FilePrefix+name, nil)
	request.Header.Set("If-None-Match", etag)
	return response, ServeFile(response, request)
}

func TestFilesAreServedAndRevalidated(t *testing.T) {
	for name, kind := range map[string]string{"main.js": "text/javascript", "styles.css": "text/css", "icon.svg": "image/svg+xml"} {
		first, found := get(name, "")
		if !found || first.Code != http.StatusOK || !strings.HasPrefix(first.Header().Get("Content-Type"), kind) {
			t.Errorf("%s: found is %t, status %d, headers %v", name, found, first.Code, first.Header())
		}
		if again, _ := get(name, first.Header().Get("ETag")); again.Code != http.StatusNotModified {
			t.Errorf("%s: status %d for a file that the browser has", name, again.Code)
		}
	}
	for _, name := range []string{"", "lib", "index.html", "lib/types.d.ts", "../webui.go"} {
		if _, found := get(name, ""); found {
			t.Errorf("%q is served", name)
		}
	}
}

func TestOnlyFilesOfThisVersionAreCachedForEver(t *testing.T) {
	for directory, want := range map[string]bool{version() + "/": true, "v-0123/": false, "": false} {
		response, found := get(directory+"lib/dom.js", "")
		if caching := response.Header().Get("Cache-Control"); !found || strings.Contains(caching, "immutable") != want {
			t.Errorf("in %q: found is %t, and Cache-Control is %q", directory, found, caching)
		}
	}
}

func TestPageAllowsOnlyItsOwnFiles(t *testing.T) {
	response := httptest.NewRecorder()
	WritePage(response, "")
	policy := response.Header().Get("Content-Security-Policy")
	if !strings.HasPrefix(policy, "default-src 'none'") || regexp.MustCompile(`unsafe|\*|:`).MatchString(policy) {
		t.Errorf("the content security policy is %q", policy)
	}
	for _, link := range regexp.MustCompile(`"console/([^"]+)"`).FindAllStringSubmatch(response.Body.String(), -1) {
		if _, found := get(link[1], ""); !found {
			t.Errorf("the page needs the missing file %s", link[1])
		}
	}
}

// This check needs neither Node.js nor a browser. It also shows that nothing is loaded from elsewhere.
func TestEveryImportedModuleIsEmbedded(t *testing.T) {
	comments := regexp.MustCompile(`(?s)/\*\*.*?\*/`)
	imports := regexp.MustCompile(`(?m)(?:^(?:import|export|\}).* from |\bimport\()'([^']+)'`)
	used := map[string]bool{"main.js": true}
	for name, f := range files() {
		for _, match := range imports.FindAllSubmatch(comments.ReplaceAll(f.content, nil), -1) {
			target := path.Join(path.Dir(name), string(match[1]))
			if _, used[target] = files()[target]; !used[target] {
				t.Errorf("%s imports %s, which is not embedded", name, match[1])
			}
		}
	}
	for name := range files() {
		if path.Ext(name) == ".js" && !used[name] {
			t.Errorf("nothing imports %s", name)
		}
	}
}
