package dashboard

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm/internal/dev/tier"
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
