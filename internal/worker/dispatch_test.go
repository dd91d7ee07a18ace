package worker

import (
	"slices"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/worker/internal/subprocess"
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

// TestStepsOverChildren runs steps on a worker with 16 children. A group that fits stays loaded. A
// larger one changes the child only for a namespace that another child holds.
func TestStepsOverChildren(t *testing.T) {
	const children = 16
	e := &cellExecutor{}
	for range children {
		e.lastUse++
		e.children = append(e.children, &child{process: &process{meter: &subprocess.Meter{}}, lastUse: e.lastUse})
	}
	var group []*attempts.CachedNamespace
	for range 100 {
		group = append(group, &attempts.CachedNamespace{Items: map[string][]byte{}})
	}
	step := func(size int) (loads, changes int) {
		for _, ns := range group[:size] {
			c := e.chooseChild(&attempts.Attempt{Namespace: ns})
			if c.namespace != ns {
				loads++
			}
			if c.lastUse != e.lastUse {
				changes++
			}
			e.loadInto(&request{}, ns, c)
			e.lastUse++
			c.lastUse = e.lastUse
		}
		return loads, changes
	}
	for _, size := range []int{100, 2, 100, children, 40, 8} {
		for range 3 {
			step(size)
		}
		loads, changes := step(size)
		if size <= children && loads > 0 {
			t.Errorf("a step over %d namespaces loads %d again", size, loads)
		}
		if changes > children {
			t.Errorf("a step over %d namespaces changes the child %d times", size, changes)
		}
	}
}
