package management

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/listing"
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
		c := call{w: w, r: httptest.NewRequest(get, "/?"+test.query, nil), ctx: t.Context()}
		err := listResponse[string]{
			parts: onePart(listing.Of([]string{"a1", "b2", "a3"})),
			name:  func(name *string) string { return *name },
			item:  func(name *string) object { return object{"name": *name} },
			complete: func(name *string, o object) error {
				o["rank"], completed = '0'-int((*name)[1]), completed+*name+" "
				return nil
			},
		}.respond(&c)
		if err != nil || completed != test.completed || !strings.Contains(w.Body.String(), test.shows) {
			t.Errorf("%s: completed %q and got %s, %v", test.query, completed, w.Body, err)
		}
	}
}

// pageOfIDs returns the field "id" of the items on the page that a query selects.
func pageOfIDs(t *testing.T, items []object, query string) (ids []int) {
	t.Helper()
	w := httptest.NewRecorder()
	c := call{w: w, r: httptest.NewRequest(get, "/?columns=id&"+query, nil), ctx: t.Context()}
	var page struct{ Items []struct{ ID int } }
	if err := c.list(items); err != nil || json.Unmarshal(w.Body.Bytes(), &page) != nil {
		t.Fatalf("%s: %v %s", query, err, w.Body)
	}
	for _, item := range page.Items {
		ids = append(ids, item.ID)
	}
	return ids
}

func TestListSortsValuesOfEveryType(t *testing.T) {
	type state string
	ascending := []any{nil, int64(math.MinInt64), int64(math.MinInt64 + 1), int32(-70_000), int16(-300), int8(-3),
		float32(-1.5), false, 0.5, true, uint8(2), 3, uint(4), time.Duration(5), uint16(300), uint32(70_000),
		int64(1 << 53), uint64(1<<53 + 1), uint64(math.MaxUint64 - 1), uint64(math.MaxUint64), 1e30,
		"", "a", []string{"a", "b"}, state("b"), "c"}
	var items []object
	want := []int{0}
	for i, v := range slices.Backward(ascending) {
		items, want = append(items, object{"id": i + 1, "outer": object{"v": v}}), append(want, len(want))
	}
	items = slices.Insert(items, 3, object{"id": 0}) // ties with null, and comes first
	if got := pageOfIDs(t, items, "page=1&sort=outer.v"); !slices.Equal(got, want) {
		t.Errorf("ascending: %v", got)
	}
	slices.Reverse(want)
	if got := pageOfIDs(t, items, "page=1&sort=outer.v&sort_reverse=true"); !slices.Equal(got, want) {
		t.Errorf("descending: %v", got)
	}
}

func TestPagesAddUpToTheSortedList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var items []object
	var want []int
	for id := range 200 {
		items, want = append(items, object{"id": id, "v": random.IntN(5)}), append(want, id)
	}
	slices.SortStableFunc(want, func(a, b int) int { return items[a]["v"].(int) - items[b]["v"].(int) })
	for _, reverse := range []bool{false, true} {
		for _, size := range []int{1, 7, 100, 200, 500} {
			var got []int
			for page := 1; page <= len(items)/size+2; page++ {
				query := fmt.Sprintf("sort=v&sort_reverse=%t&page=%d&page_size=%d", reverse, page, size)
				got = append(got, pageOfIDs(t, items, query)...)
			}
			if !slices.Equal(got, want) {
				t.Errorf("pages of %d, reverse %t: %v", size, reverse, got)
			}
		}
		slices.Reverse(want)
	}
}

func FuzzListQuery(f *testing.F) {
	f.Add("page=2&page_size=1&sort=v.w&sort_reverse=true&columns=v.w,name")
	f.Add("page=1073741824&page_size=500&name=a&search=^(?!b)&use_regex=true")
	f.Fuzz(func(t *testing.T, query string) {
		w := httptest.NewRecorder()
		c := call{ctx: t.Context(), w: w, r: httptest.NewRequest(get, "/", nil)}
		c.r.URL = &url.URL{RawQuery: query}
		err := c.list([]object{{"name": "a", "v": object{"w": 1}}, {"name": "b", "v": nil}, {}})
		if err != nil && asHTTPError(err).status != 400 || err == nil && !json.Valid(w.Body.Bytes()) {
			t.Errorf("got %s, %v", w.Body, err)
		}
	})
}
