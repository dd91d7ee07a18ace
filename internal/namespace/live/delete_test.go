package live

import (
	"errors"
	"slices"
	"testing"

	ns "farm/internal/namespace"
)

// TestDeleteByReference checks that a name counts as used if something refers to it, but
// not if the same word occurs with another meaning.
func TestDeleteByReference(t *testing.T) {
	l := New(LoadOptions{})
	defer l.Close()
	mustRun(t, l, `import ("strings"; "fmt")
n := 1
type T struct{ n int }
type Key struct{ A int }
type Held struct{ A int }
func (t T) Get() int { return t.n }
type I interface{ Do() }
func (h Held) Do() {}
func (k Key) Do() {}
var i I = Held{2}
func makes(k Key) I { return k }
func local(n int) int { strings := n; return strings }
func uses() int { return n }
func method() int { return T{n: 2}.Get() }
func byKey() map[int]int { return map[int]int{n: 1} }
func prints() string { return fmt.Sprint(T{}) }
k := map[Key]int{}
var x any = []Held{{1}}
f := uses`)
	for name, want := range map[string][]string{
		"n": {"byKey", "uses"}, "strings": nil, "fmt": {"prints"}, "T.Get": {"method"}, "T": {"method", "prints"},
		"Key": {"k", "makes"}, "Held": {"i", "x"}, "Held.Do": {"i"}, "Key.Do": {"makes"}, "I": {"i", "makes"}, "uses": {"f"}, "local": nil, "k": nil,
	} {
		_, err := ns.Delete(l.Items(), name)
		e, used := errors.AsType[*ns.InUseError](err)
		switch {
		case want == nil && err != nil:
			t.Errorf("delete %s: %v", name, err)
		case want != nil && (!used || !slices.Equal(e.By, want)):
			t.Errorf("delete %s: %v, want %v", name, err, want)
		}
	}
}
