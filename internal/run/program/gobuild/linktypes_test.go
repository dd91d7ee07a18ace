package gobuild

import (
	"bytes"
	"testing"
)

// The program creates no event, so only farm's files keep the texts of their methods in the executable.
func TestStoredTypesStayLinked(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program with methods")
	}
	program := build(t, tree{
		"go.mod": goMod,
		"events/v2/events.go": `package events

type (
	Event interface{ Text() string }
	Number interface{ ~int }
	Integer Number
	Key comparable
	Bonus struct{}
	refund int
	Changed[T any] struct{}
	Moved[K, V any] struct{}
)

func (Bonus) Text() string { return "text of a bonus" }
func (*refund) Text() string { return "text of a refund" }
func (Changed[T]) Text() string { return "text of a change" }
func (Moved[K, V]) Text() string { return "text of a move" }

var _ Event = Moved[int, map[string]Bonus]{}

func Is[Number any](e Event) bool { _, ok := e.(Changed[Number]); return ok }
`,
		"model.go": `package model

import (
	clock "time"
	"net/url"

	"example.com/m/events/v2"
)

type Account struct{ Last events.Event }

func (a *Account) Text() string {
	switch a.Last.(type) {
	case nil, events.Changed[[]clock.Time], events.Moved[url.URL, func()]:
		return ""
	}
	return a.Last.Text()
}
`,
	}.write(t, t.TempDir()))
	for _, event := range []string{"bonus", "refund", "change", "move"} {
		if !bytes.Contains(program, []byte("text of a "+event)) {
			t.Errorf("the linker has dropped the method of a %s", event)
		}
	}
}
