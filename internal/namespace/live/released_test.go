package live

import (
	"os"
	"testing"

	ns "farm/internal/namespace"
)

// TestFirstRelease opens a namespace that release 0.1 has stored. Its types
// mention standard types whose values release 0.1 refused. As long as no variable has
// such a value, all items keep the format that release 0.1 has stored.
func TestFirstRelease(t *testing.T) {
	f, err := os.Open("testdata/first-release.export")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	e, err := ns.ReadExport(f)
	if err != nil {
		t.Fatal(err)
	}
	l := New(LoadOptions{})
	defer l.Close()
	if err := l.Restore(e.Items); err != nil {
		t.Fatal(err)
	}
	r := mustRun(t, l, `fmt.Sprint(t.Name, ts["x"] == &t, t.W == nil, t.Any.([]any)[0].(T).Name, w == nil, f(t), err, task.ID, t.Zone == nil, at.Unix(), b.Len())`)
	if string(r.JSON) != `"atrue trueintrueaax: yqtrue 7 0"` {
		t.Errorf("%s", r.JSON)
	}
	sameItems(t, e.Items, l.Items())
	mustRun(t, l, "t.Name = \"b\"\nt.Name = \"a\"\nw = bufio.NewWriter(os.Stdout)")
	mustRun(t, l, "w = nil")
	sameItems(t, e.Items, l.Items())
}
