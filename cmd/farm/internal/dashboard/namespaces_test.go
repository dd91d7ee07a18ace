package dashboard

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// The page loads only a part of a long list, and links to the next part.
func TestLongListOfNamespaces(t *testing.T) {
	tier.Nightly(t)
	f, id := sharedFarm(t), tasks.NewID()
	const count = 1003
	name := func(i int) string { return fmt.Sprintf("%s-%04d", id, i) }
	changeAll := func(change func(tasks.TxNamespace) error) {
		check(t, f.Update(t.Context(), func(tx *tasks.Tx) (err error) {
			for i := range count {
				err = errors.Join(err, change(tx.Namespace(name(i))))
			}
			return err
		}))
	}
	changeAll(func(n tasks.TxNamespace) error { return n.Set("N", 1) })
	defer changeAll(tasks.TxNamespace.Drop)
	if all := must(f.Namespaces(t.Context(), id+"-*"))(t); len(all) != count {
		t.Errorf("a client lists %d namespaces, want %d", len(all), count)
	}

	u, first := f.signIn(t, f.nodes.Token()), "namespaces?find="+id
	u.expect(first, name(0), "only 1,000 namespaces", "after="+name(999))
	u.expect(first+"&after="+name(999), name(1000), name(1002), "only 3 namespaces")
	if _, page := u.get(first + "&after=" + name(999)); strings.Contains(page, "Show the next ones") {
		t.Error("the last part links to a further one")
	}
}

func TestSearchAndElementsOfANamespace(t *testing.T) {
	tier.Gate(t)
	f := sharedFarm(t)
	u, name := f.signIn(t, f.nodes.Token()), "Letters-"+tasks.NewID()
	must(f.Namespace(name).Exec(t.Context(), `import "strings"
texts := make([]string, 60)
texts[55] = strings.Repeat("x", 300) + "end"`))(t)
	u.expect("namespaces?find=lETTERS", name)
	u.expect("namespaces?find=377,", `name="find" value="377,"`, "has an empty name")
	list := "variable?ns=" + name + "&name=texts"
	u.expect(list+"&from=50", "element=55")
	u.expect(list+"&element=55", strings.Repeat("x", 300)+"end", "from=50")
	u.expect(list+"&element=60", "has no element 60")
}
