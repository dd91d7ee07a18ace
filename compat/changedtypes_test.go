package compat

import (
	"context"
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A new leader changes types and ignores further fields, and an old leader refuses both. All nodes can use the results.
func TestChangedTypesInAMixedFarm(t *testing.T) {
	m := startMixed(t, released.Level6)
	u := goUser{m.Client, t, m.ctx}
	type Item struct{ Count int32 }
	type Parcel struct{ Count float64 }
	type wider struct{ Steps, Further int }
	n, parcel := m.Namespace("shop"), tasks.DeclareVar[Parcel]("x")
	m.on(oldNode, func() { u.cell("shop", "var settings struct{ Steps int }", "") })
	declaredTrip(u, "shop", Item{1})

	m.lead(oldNode)
	u.refused(parcel.Set(m.ctx, n, Parcel{1.5}), "does not fit int32")
	u.refused(n.Set(m.ctx, "settings", wider{1, 1}), `has no field "Further"`)
	checkUpgradeExample(u, "old-leader")

	m.lead(newNode)
	u.ok(parcel.Set(m.ctx, n, Parcel{1.5}))
	u.ok(n.Set(m.ctx, "settings", wider{2, 1}))
	checkUpgradeExample(u, "new-leader")
	mux, set := tasks.NewMux(), tasks.Declare[int, int]("set", tasks.Task{})
	set.Handle(mux, func(ctx context.Context, steps int) (int, error) {
		return 0, tasks.FromContext(ctx).Tx(ctx).Namespace("shop").Set("settings", wider{steps, 1})
	})
	ctx, stop := context.WithCancel(m.ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- m.Serve(ctx, mux, tasks.WorkerOptions{}) }()
	info, err := m.Run(m.ctx, set.Task(3))
	m.must(err)
	if !strings.Contains(info.Notice, `"Further"`) {
		t.Errorf("the notice %q does not name the ignored field", info.Notice)
	}
	stop()
	m.must(<-ended)

	m.lead(oldNode)
	m.on(oldNode, func() { u.cell("shop", "x.Count + float64(settings.Steps)", "4.5") })
	declaredTrip(u, "shop", Parcel{2.5})
	m.compare()
	m.replay()
}

// checkUpgradeExample changes the type of a field as docs/types.md advises, while an old process still runs.
func checkUpgradeExample(u goUser, space string) {
	n := u.Namespace(space)
	type Account struct{ Phone string }
	old := tasks.DeclareVar[Account]("x")
	declaredTrip(u, space, Account{"123"})
	{
		type Account struct {
			Phone  string
			Phones []string
		}
		a, err := tasks.DeclareVar[Account]("x").Get(u.ctx, n)
		u.ok(err)
		declaredTrip(u, space, a)
		before, err := old.Get(u.ctx, n)
		u.ok(err)
		u.equal(before.Phone, "123")
		a.Phones, a.Phone = append(a.Phones, a.Phone), ""
		u.equal(declaredTrip(u, space, a).Phones, []string{"123"})
	}
	_, err := old.Get(u.ctx, n)
	u.refused(err, `has no field "Phones"`)
}
