package route

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/internal/rules/route/routetest"
)

func topicMatches(pattern, key string) bool {
	var root TopicNode[*binding]
	root.insert(pattern).bindings = List[*binding]{{}}
	var m Matcher[*binding]
	for _, n := range m.MatchTopic(&root, key) {
		if len(n.bindings) > 0 {
			return true
		}
	}
	return false
}

func TestTopicVectors(t *testing.T) {
	b, err := os.ReadFile("testdata/routing.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases struct{ Topic [][3]any }
	if err := json.Unmarshal(b, &cases); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases.Topic {
		if got := topicMatches(c[0].(string), c[1].(string)); got != c[2].(bool) {
			t.Errorf("%q matches %q: %v", c[0], c[1], got)
		}
	}
	start := time.Now()
	if topicMatches(strings.TrimSuffix(strings.Repeat("#.a.", 30), "."), strings.Repeat("a.", 120)+"b") {
		t.Error("the worst-case key matches unexpectedly")
	}
	t.Logf("worst case took %v", time.Since(start))
}

// Topic matching visits at most words × nodes trie nodes, for any keys.
func TestTopicWorstCaseIsBounded(t *testing.T) {
	var root TopicNode[*binding]
	nodes := map[*TopicNode[*binding]]bool{&root: true}
	for i := range 40 {
		key := strings.TrimSuffix(strings.Repeat("#.a.", 1+i), ".")
		n := root.insert(key)
		n.bindings = List[*binding]{{}}
		for ; n != nil; n = n.parent {
			nodes[n] = true
		}
	}
	m, visits := Matcher[*binding]{}, 0
	key := strings.Repeat("a.", 127) + "b"
	m.MatchTopic(&root, key)
	// Matching enters each trie node at most once per word. Count the nodes entered for keys of
	// increasing length.
	for i := range strings.Count(key, ".") + 2 {
		visits += len(m.MatchTopic(&root, strings.Join(slices.Repeat([]string{"a"}, i), ".")))
	}
	if bound := (strings.Count(key, ".") + 2) * len(nodes); visits > bound {
		t.Errorf("got %d visits, want at most words × nodes = %d", visits, bound)
	}
	if got := m.MatchTopic(&root, key); slices.ContainsFunc(got, func(n *TopicNode[*binding]) bool { return len(n.bindings) > 0 }) {
		t.Error("the worst-case key matches unexpectedly")
	}
}

func FuzzTopicMatch(f *testing.F) {
	f.Add("#.*.#.a.#", "b.a")
	f.Add("*..#.#", ".")
	f.Fuzz(func(t *testing.T, pattern, key string) {
		// The reference takes exponential time, so it gets the first words only.
		first := func(key string) string {
			all := strings.Split(key, ".")
			return strings.Join(all[:min(10, len(all))], ".")
		}
		pattern, key = first(pattern), first(key)
		if got := topicMatches(pattern, key); got != routetest.TopicMatches(pattern, key) {
			t.Fatalf("%q matches %q: %v", pattern, key, got)
		}
	})
}
