package gobuild

import (
	"bytes"
	"testing"

	"farm/internal/testutil/tier"
)

// The program creates no event, so only farm's files keep the texts of their methods in the
// executable.
func TestStoredTypesStayLinked(t *testing.T) {
	tier.Nightly(t)
	program := build(t, tree{
		"go.mod": goMod,
		"events/v2/events.go": `package events

type (
	Event interface{ Text() string }
	Number interface{ ~int }
	Integer Number
	Key comparable
	Bonus struct{}
	Fee struct{}
	refund int
	Changed[T any] struct{}
	Moved[K, V any] struct{}
)

func (Bonus) Text() string { return "text of a bonus" }
func (Fee) Text() string { return "text of a fee" }
func (*refund) Text() string { return "text of a refund" }
func (Changed[T]) Text() string { return "text of a change" }
func (Moved[K, V]) Text() string { return "text of a move" }

var _ Event = Moved[int, map[string]Bonus]{}

func Is[Number any](e Event) bool { _, ok := e.(Changed[Number]); return ok }
`,
		"other/events.go": `package events

type Fee struct{}

func (Fee) Text() string { return "text of an unused twin" }
`,
		"model.go": `package model

import (
	clock "time"
	"net/url"

	"example.com/m/events/v2"
	_ "example.com/m/other"
)

type Account struct{ Last events.Event }

func (a *Account) Text() string {
	switch a.Last.(type) {
	case nil, events.Fee, events.Changed[[]clock.Time], events.Moved[url.URL, func()]:
		return ""
	}
	return a.Last.Text()
}
`,
	}.write(t, t.TempDir()))
	if bytes.Contains(program, []byte("text of an unused twin")) {
		t.Error("an unused type makes the stored name of a fee ambiguous")
	}
	for _, event := range []string{"bonus", "fee", "refund", "change", "move"} {
		if !bytes.Contains(program, []byte("text of a "+event)) {
			t.Errorf("the linker has dropped the method of a %s", event)
		}
	}
}
