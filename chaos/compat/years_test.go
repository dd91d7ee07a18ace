package compat

import (
	"fmt"
	"sync"

	"farm/tasks"
)

// testYears changes the types of declared variables, and reads them in cells. Package namespace
// generates sequences of such edits.
func testYears(u goUser) {
	type Item struct{ Count int32 }
	type Order struct {
		Street string
		Items  []Item
	}
	first := Order{"High St", []Item{{1}}}
	for _, space := range []string{"renamed", "neighbour", "moved", "depends"} {
		declaredTrip(u, space, first)
	}
	u.cell("neighbour", "y := Order{Items: []Item{{2}}}", "")
	u.cell("depends", "func count() int32 { return x.Items[0].Count }", "")
	{
		type Item struct{ Count float64 }
		type Purchase struct {
			Street, Parcel string
			Items          []Item
		}
		next := Purchase{"High St", "P1", []Item{{1.5}}}
		declaredTrip(u, "renamed", next)
		u.cell("renamed", "x = Purchase{Items: append(x.Items, Item{0.25})}; x.Items[0].Count + x.Items[1].Count", "1.75")
		declaredTrip(u, "neighbour", next)
		u.cell("neighbour", "x.Items[0].Count + float64(y.Items[0].Count)", "3.5")
		u.ok(u.Update(u.ctx, func(tx *tasks.Tx) error {
			return tasks.DeclareVar[Item]("z").Set(u.ctx, tx.Namespace("neighbour"), Item{0.5})
		}))
		u.cell("neighbour", "append(x.Items, z)[1].Count + float64(y.Items[0].Count)", "2.5")
		u.refused(tasks.DeclareVar[Purchase]("x").Set(u.ctx, u.Namespace("depends"), next), "count depends on the old type")
	}
	{
		type Address struct{ Street string }
		type Order struct {
			Address
			Items []Item
		}
		got, err := tasks.DeclareVar[Order]("x").Get(u.ctx, u.Namespace("moved"))
		u.ok(err)
		u.equal(got, Order{Address{"High St"}, first.Items})
		declaredTrip(u, "moved", Order{Address: Address{"Low St"}})
		u.cell("moved", "x.Street + x.Address.Street", `"Low StLow St"`)
		declaredTrip(u, "depends", Order{Address: Address{"Low St"}})
		u.cell("depends", "x.Street", `"Low St"`)
	}
	declaredTrip(u, "moved", first)
	u.cell("moved", "x.Street", `"High St"`)

	for round := range 10 { // an old process writes while a new process changes the type
		n := u.Namespace(fmt.Sprint("race", round))
		setOld := func() { u.ok(tasks.DeclareVar[Item]("x").Set(u.ctx, n, Item{1})) }
		setOld()
		type Item struct{ Count float64 }
		var both sync.WaitGroup
		both.Go(setOld)
		both.Go(func() { u.ok(tasks.DeclareVar[Item]("x").Set(u.ctx, n, Item{1.5})) })
		both.Wait()
		u.cell(n.Name(), "int(x.Count)", "1")
	}

	declaredTrip(u, "number", 1<<53+1)
	_, err := tasks.DeclareVar[float64]("x").Get(u.ctx, u.Namespace("number"))
	u.refused(err, "does not fit float64")
	declaredTrip(u, "number", 2.5)
	u.cell("number", "x / 2", "1.25")
	u.refused(tasks.DeclareVar[string]("x").Set(u.ctx, u.Namespace("number"), "a"), "does not fit")
}
