package tasks

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/api"
	"farm/internal/dev/faketime"
	_ "farm/internal/dev/seeds"
	"farm/tasks/internal/fake"
)

// TestPullFromOldNode changes all namespaces after some reads of a node that cannot read several at once.
func TestPullFromOldNode(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		d, names := newDictFarm(), []string{"a", "b", "c"}
		var changes []bool // whether the namespaces change after each of the next reads
		change := func() {
			for _, name := range names {
				d.vars[name] = map[string]string{"x": fmt.Sprint(len(d.sets) / len(names))}
				d.sets = append(d.sets, name+".x")
			}
		}
		change()
		c := dialFake(t, Options{}, fake.Start(t, func(n *fake.Node, st *fake.Stream, call *api.Call) *api.Reply {
			r := d.answer(n, st, call)
			d.locked(func() {
				if call.GetGet() != nil && len(changes) > 0 {
					if changes[0] {
						change()
					}
					changes = changes[1:]
				}
			})
			return r
		}))
		ctx := testContext(t)
		// The wrapper keeps rapid from asking for the test's deadline, which package synctest forbids.
		rapid.Check(struct{ testing.TB }{t}, func(t *rapid.T) {
			plan := rapid.SliceOfN(rapid.Bool(), 0, 20).Draw(t, "changes")
			d.locked(func() { changes = plan })
			got, err := Pull[int](ctx, c.View(names...), "x")
			if err == nil && len(slices.Compact(slices.Clone(got))) != 1 || err != nil && (!errors.Is(err, ErrConflict) || len(plan) <= (snapshotTries-1)*len(names)) {
				t.Fatalf("pulled %v, %v", got, err)
			}
		})
	})
}
