package management

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/stats/listing"
)

type testRow struct {
	Vhost string `json:"vhost"`
	Name  string `json:"name"`
	Size  int    `json:"size"`
}

// testList returns a list of vhosts with the given numbers of rows, and all its rows. It counts the
// rows that are read and the items that are built.
func testList(read, built *int, sizes ...int) (l listResponse[testRow], all []testRow) {
	for v, size := range sizes {
		var rows []testRow
		for n := range size {
			rows = append(rows, testRow{fmt.Sprint("v", v), fmt.Sprintf("q%05d", n*(v+1)), n * 7919 % 50})
		}
		all = append(all, rows...)
		l.parts = append(l.parts, listing.Map(listing.Of(rows), func(r testRow) testRow { *read++; return r }))
	}
	l.sortedBy, l.name = "name", func(r *testRow) string { return r.Name }
	l.matches = func(r *testRow, match matcher) bool { return match(r.Name) }
	l.item = func(r *testRow) object { *built++; return object{"vhost": r.Vhost, "name": r.Name, "size": r.Size} }
	return l, all
}

func respondTo(t *testing.T, l listResponse[testRow], query string, into any) {
	t.Helper()
	w := httptest.NewRecorder()
	if err := l.respond(&call{w: w, r: httptest.NewRequest(get, "/?"+query, nil), ctx: t.Context()}); err != nil {
		t.Fatal(query, err)
	}
	if err := json.Unmarshal(w.Body.Bytes(), into); err != nil {
		t.Fatal(query, err)
	}
}

func TestEveryShortcutEqualsAFullSort(t *testing.T) {
	keys := map[string]func(r testRow) string{
		"": func(testRow) string { return "" }, "vhost": func(r testRow) string { return r.Vhost },
		"name": func(r testRow) string { return r.Name }, "size": func(r testRow) string { return fmt.Sprintf("%02d", r.Size) },
	}
	for _, sizes := range [][]int{{}, {30}, {30, 2, 12}, {maxKeptRows, 150}} {
		l, all := testList(new(int), new(int), sizes...)
		for field, key := range keys {
			for variant := range 4 {
				reverse, search := variant%2 == 1 && field != "", []string{"", "1"}[variant/2]
				want := slices.DeleteFunc(slices.Clone(all), func(r testRow) bool { return !strings.Contains(r.Name, search) })
				slices.SortStableFunc(want, func(a, b testRow) int { return strings.Compare(key(a), key(b)) })
				if reverse {
					slices.Reverse(want)
				}
				query := fmt.Sprintf("sort=%s&sort_reverse=%t&search=%s", field, reverse, search)
				var whole []testRow
				respondTo(t, l, query, &whole)
				if whole == nil || !slices.Equal(whole, want) {
					t.Fatalf("%v, %s: the whole list differs", sizes, query)
				}
				for _, page := range []int{1, 2, len(want)/7 + 1, len(want)/7 + 2} {
					var got struct {
						Items    []testRow
						Total    int `json:"total_count"`
						Filtered int `json:"filtered_count"`
					}
					respondTo(t, l, fmt.Sprint(query, "&page_size=7&page=", page), &got)
					items := want[min(7*(page-1), len(want)):min(7*page, len(want))]
					if !slices.Equal(got.Items, items) || got.Total != len(all) || got.Filtered != len(want) {
						t.Fatalf("%v, %s, page %d: got %+v, want %v", sizes, query, page, got, items)
					}
				}
			}
		}
	}
}

func TestAPageReadsAndBuildsFewRows(t *testing.T) {
	for _, test := range []struct {
		query string
		sizes []int
		read  int
	}{
		{"page=300", []int{2000, 2000}, 10},
		{"page=300&sort=vhost&sort_reverse=true", []int{2000, 2000}, 10},
		{"page=150&sort=name", []int{2000}, 10},
		{"page=2&sort=name&sort_reverse=true", []int{2000, 2000}, 40},
		{"page=1&search=q", []int{2000}, 2010},
	} {
		var read, built int
		l, _ := testList(&read, &built, test.sizes...)
		respondTo(t, l, test.query+"&page_size=10", new(any))
		if read != test.read || built != 10 {
			t.Errorf("%s: read %d rows and built %d, want %d and 10", test.query, read, built, test.read)
		}
	}
}

func TestAFailedStreamNeverLooksComplete(t *testing.T) {
	for _, written := range []int{streamBuffer - 1, streamBuffer} {
		w, failure := httptest.NewRecorder(), errors.New("failed")
		c := call{w: w, r: httptest.NewRequest(get, "/", nil)}
		var err error
		aborted := func() (aborted bool) {
			defer func() { aborted = recover() == http.ErrAbortHandler }()
			err = c.stream(func(w io.Writer) error {
				_, err := w.Write(make([]byte, written))
				return errors.Join(err, failure)
			})
			return false
		}()
		began := w.Body.Len() > 0
		if began != (written == streamBuffer) || aborted != began || errors.Is(err, failure) == began {
			t.Errorf("after %d bytes: sent %d, aborted %t, returned %v", written, w.Body.Len(), aborted, err)
		}
	}
}
