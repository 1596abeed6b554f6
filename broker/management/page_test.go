package management

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestListCompletesOnlyItemsThatMatter(t *testing.T) {
	for _, test := range []struct{ query, completed, shows string }{
		{"", "a1 b2 a3 ", `{"name":"b2","rank":-2}`},
		{"columns=name&sort=name", "", `[{"name":"a1"},{"name":"a3"},{"name":"b2"}]`},
		{"page=2&page_size=2&sort=name", "b2 ", `"items":[{"name":"b2","rank":-2}]`},
		{"page=1&page_size=1&sort=rank&name=A", "a1 a3 ", `"items":[{"name":"a3","rank":-3}]`},
		{"page=1&use_regex=true&name=^(?!A)&columns=rank", "b2 ", `"items":[{"rank":-2}]`},
	} {
		w, completed := httptest.NewRecorder(), ""
		c := call{w: w, r: httptest.NewRequest(get, "/?"+test.query, nil)}
		err := c.listLazily([]object{{"name": "a1"}, {"name": "b2"}, {"name": "a3"}}, func(o object) error {
			name := o["name"].(string)
			o["rank"], completed = '0'-int(name[1]), completed+name+" "
			return nil
		})
		if err != nil || completed != test.completed || !strings.Contains(w.Body.String(), test.shows) {
			t.Errorf("%s: completed %q and got %s, %v", test.query, completed, w.Body, err)
		}
	}
}
