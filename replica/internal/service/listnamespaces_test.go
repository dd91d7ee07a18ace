package service

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"testing"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// writtenRecords are record.Records whose scans find nothing. The scans of record.MapRecords would
// take minutes for the namespaces of these tests.
type writtenRecords map[string][]byte

func (r writtenRecords) Get(key string) []byte                        { return r[key] }
func (r writtenRecords) Put(key string, value []byte)                 { r[key] = value }
func (r writtenRecords) Delete(key string)                            { delete(r, key) }
func (writtenRecords) Scan(string, string, func(string, []byte) bool) {}

// A list has the same names as a filter of all names, and unlocks the state as often as it must.
func TestListReadsPages(t *testing.T) {
	s, err := scheduler.Load(writtenRecords{})
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	change := record.Delta{Put: []record.Item{{Key: "k"}}}
	for i := range 2*namespacesPerView + 50 {
		name := fmt.Sprintf("n%05d", i)
		all = append(all, name)
		s.Step(&record.Submit{ID: name, Namespace: name, Kind: record.Patch, Body: change.Encode()})
	}
	for _, c := range []struct {
		pattern, from, token string
		limit, views         int
	}{
		{limit: 1000, views: 1},
		{limit: MaxNamespacesList, from: "n00007", views: 1},
		{limit: 1000, from: "n2", views: 1},
		{limit: 1000, pattern: "n1999?", views: 1},
		{limit: 10, pattern: "n1999?", views: 1},
		{limit: 9, pattern: "n1999?", views: 1},
		{limit: 1000, pattern: "n00001", from: "n00002", views: 1},
		{limit: 1000, pattern: `n\2004[1-3]`, views: 3},
		{limit: 1000, pattern: "*000?", views: 3},
		{limit: 15, pattern: "*000?", views: 2},
		{limit: 1000, pattern: "*7", token: "n2*", views: 3},
		{limit: 1000, pattern: "x*", views: 1},
	} {
		var want []string
		for _, name := range all {
			matches, _ := path.Match(cmp.Or(c.pattern, "*"), name)
			visible, _ := path.Match(cmp.Or(c.token, "*"), name)
			if matches && visible && name >= c.from {
				want = append(want, name)
			}
		}
		var token *record.Token
		if c.token != "" {
			token = &record.Token{Grant: record.Grant{Namespaces: []string{c.token}}}
		}
		l, err := newListing(&api.ListNamespaces{Pattern: c.pattern, From: c.from}, c.limit, token)
		if err != nil {
			t.Fatal(err)
		}
		views := 0
		for ; !l.done; views++ {
			l.readPage(s)
		}
		var got []string
		for _, n := range l.list.Namespaces {
			got = append(got, n.Name)
		}
		if !slices.Equal(got, want[:min(len(want), c.limit)]) {
			t.Errorf("%+v: the list has %d wrong names; %d match", c, len(got), len(want))
		}
		if l.list.More != (len(want) > c.limit) {
			t.Errorf("%+v: More is %t with %d matches", c, l.list.More, len(want))
		}
		if views != c.views {
			t.Errorf("%+v: the list has needed %d views", c, views)
		}
	}
}
