package live

import (
	"bytes"
	"testing"

	ns "farm/internal/namespace"
)

// reloaded returns a namespace that is restored from the items of another one.
func reloaded(t *testing.T, from *Loaded) *Loaded {
	t.Helper()
	l := New(LoadOptions{})
	t.Cleanup(func() { l.Close() })
	if err := l.Restore(from.Items()); err != nil {
		t.Fatal(err)
	}
	return l
}

func wantJSON(t *testing.T, l *Loaded, src, want string) {
	t.Helper()
	if got := string(mustRun(t, l, src).JSON); got != want {
		t.Errorf("%s: got %s, want %s", src, got, want)
	}
}

func TestKeysThatDifferOnlyInTheirTypeAreRefused(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, "type C int\nm := map[any]int{}")
	if _, err := run(t, l, "m[C(1)] = 1\nm[1] = 2"); !unkept(err) {
		t.Errorf("got %v, want a refusal", err)
	}
	wantJSON(t, reloaded(t, l), "len(m)", "0")
}

// Workers of release 0.4 fail if a variable mentions such a type.
func TestInheritedMethodsAreStoredWithoutTheType(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, `import "io"
type S struct{ N int }
func (s S) Close() error { return io.EOF }
type D struct{ S; M int }
l := []any{&S{1}, D{S{2}, 3}}`)
	for key, data := range l.Items() {
		if bytes.Contains(data, []byte("\x04main\x01D")) { // the package and name in a table of types
			t.Errorf("the item %s mentions the type D", key)
		}
	}
	if _, err := run(t, reloaded(t, l), "l[1].(D).M"); !lacksName(err) {
		t.Errorf("got %v, want a refusal", err)
	}
	wantJSON(t, reloaded(t, l), "l[0].(*S).N", "1")
	wantJSON(t, reloaded(t, l), "l[0].(io.Closer).Close() == io.EOF", "true")
	wantJSON(t, reloaded(t, l), "l[0].(interface{ Close() error }).Close() == io.EOF", "true")
}

func TestRecursiveTypeInInterface(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	mustRun(t, l, "type Node struct{ V int; Next *Node }")
	mustRun(t, l, "a := any(&Node{1, &Node{2, nil}})")
	wantJSON(t, reloaded(t, l), "a.(*Node).Next.V", "2")
}

func TestTypeThatItsElementsContainGainsAField(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	mustRun(t, l, "type Forest []Tree\ntype Tree struct{ Kids Forest }\nf := Forest{{Forest{{}, {}}}}")
	wantJSON(t, reloaded(t, l), "len(f[0].Kids)", "2")
	mustRun(t, l, "type Tree struct{ Kids Forest; V int }")
	wantJSON(t, reloaded(t, l), "len(f[0].Kids)", "2")
}

// A value keeps its type in both forms that a variable has for it. Package compat runs the workers
// that need these forms.
func TestValuesWithAndWithoutBoxAreEqual(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, `type K int
func (k K) M() {}
type Pair struct{ V any }
list, keys, pairs := []any{K(1), any(K(1))}, map[any]int{K(1): 7}, map[Pair]int{{K(1)}: 7}
keys[K(2)] = 8`)
	for _, l := range []*Loaded{l, reloaded(t, l)} {
		wantJSON(t, l, "list[0] == list[1] && list[1] != any(1) && Pair{list[0]} == Pair{list[1]}", "true")
		wantJSON(t, l, "[]int{keys[list[0]], keys[list[1]], keys[K(2)], keys[2], pairs[Pair{list[1]}]}", "[7,7,8,0,7]")
		wantJSON(t, l, "list[1].(interface{ M() }) != nil", "true")
	}
}
