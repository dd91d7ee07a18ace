package worker

import (
	"slices"
	"testing"

	"farm/internal/run/agent/attempts"
	"farm/worker/internal/subprocess"
)

// TestChooseChild checks the order in which a worker prefers its idle children.
func TestChooseChild(t *testing.T) {
	const same, other = 1, 2 // hashes of declarations
	own := &attempts.CachedNamespace{Items: map[string][]byte{}, DeclarationsHash: same}
	small := &attempts.CachedNamespace{Items: map[string][]byte{}, DeclarationsHash: same}
	large := &attempts.CachedNamespace{Items: map[string][]byte{}, DeclarationsHash: same, ItemBytes: smallNamespace + 1}
	different := &attempts.CachedNamespace{Items: map[string][]byte{}, DeclarationsHash: other}
	children := map[string]*child{
		"busy":               {busy: true, lastUse: 1, declarationsHash: same, namespace: own},
		"holds it":           {lastUse: 9, declarationsHash: same, namespace: own},
		"same declarations":  {lastUse: 8, declarationsHash: same},
		"small namespace":    {lastUse: 7, declarationsHash: same, namespace: small},
		"unused":             {},
		"large namespace":    {lastUse: 6, declarationsHash: same, namespace: large},
		"other declarations": {lastUse: 5, declarationsHash: other},
		"other namespace":    {lastUse: 3, declarationsHash: other, namespace: different},
		"used later":         {lastUse: 4, declarationsHash: other, namespace: different},
	}
	order := func(a *attempts.Attempt) (names []string) {
		w := &cellExecutor{}
		for _, c := range children {
			c.process = &process{meter: &subprocess.Meter{}}
			w.children = append(w.children, c)
		}
		for c := w.chooseChild(a); c != nil; c = w.chooseChild(a) {
			for name := range children {
				if children[name] == c {
					names = append(names, name)
				}
			}
			w.children = slices.DeleteFunc(w.children, func(x *child) bool { return x == c })
		}
		return names
	}
	want := []string{"holds it", "same declarations", "small namespace", "unused", "large namespace", "other declarations", "other namespace", "used later"}
	if got := order(&attempts.Attempt{Namespace: own}); !slices.Equal(got, want) {
		t.Errorf("in a namespace: %q, want %q", got, want)
	}
	// A private attempt has a hash that none of the children has.
	want = []string{"unused", "other declarations", "same declarations", "other namespace", "used later", "large namespace", "small namespace", "holds it"}
	if got := order(&attempts.Attempt{}); !slices.Equal(got, want) {
		t.Errorf("in a private namespace: %q, want %q", got, want)
	}
}
