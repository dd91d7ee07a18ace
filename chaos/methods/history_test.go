package methods

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"farm/chaos/methods/model"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// change is a committed step, as plain Go.
type change func(*model.Account)

var calls = map[string]func(*model.Account, int) int{
	"Book": (*model.Account).Book, "Write": (*model.Account).Write, "Link": (*model.Account).Link,
	"Draw": (*model.Account).Draw, "Total": (*model.Account).Total, "Mark": (*model.Account).Mark,
}

// history drives a namespace and a plain value through the same steps.
type history struct {
	*user
	random  *rand.Rand
	plain   *model.Account
	changes []change
}

// TestHistories compares four namespaces on three workers with plain values, while nodes die and
// the code is edited.
func TestHistories(t *testing.T) {
	tier.Gate(t)
	const steps = 240
	random := rand.New(rand.NewPCG(seeds.Chosen(), 0))
	var all []*history
	for i := range 4 {
		h := &history{user: newUser(t), random: random, plain: &model.Account{}}
		h.call("1", "Account.Open", i)
		h.commit(func(a *model.Account) { a.Open(i) })
		all = append(all, h)
	}
	for step := range steps {
		h := all[random.IntN(len(all))]
		if step > steps/2 {
			h.program = shared.second
		}
		if step%100 == 70 {
			h.killDuringCalls(step%200 == 70)
		}
		h.step()
	}
	for _, h := range all {
		h.compare()
	}
}

func (h *history) commit(c change) {
	c(h.plain)
	h.changes = append(h.changes, c)
}

func (h *history) step() {
	n := h.random.IntN(1000)
	switch h.random.IntN(12) {
	case 0, 1:
		h.fail(n)
	case 2:
		h.cell("", fmt.Sprintf("Window[3] += %d; Balance++", n))
		h.commit(func(a *model.Account) {
			a.Window[3] += float64(n)
			a.Balance++
			a.ForgetTotal()
		})
	case 3:
		h.cell("", `Notes.Text += "c"; if len(Shapes) > 0 { Shapes = append(Shapes, Shapes[0]) }`)
		h.commit(func(a *model.Account) {
			a.Notes.Text += "c"
			a.Shapes = append(a.Shapes, a.Shapes[:min(len(a.Shapes), 1)]...)
		})
	case 4:
		h.must(h.ns.Set(h.Context(), "Bonus", n))
		h.commit(func(a *model.Account) { a.Bonus = n })
	case 5:
		h.restore()
	case 6:
		h.compare()
	default:
		h.await(h.submitCalls(1 + n%3))
	}
}

// submitCalls submits calls without waiting. It returns the results of the plain value by the IDs
// of the tasks.
func (h *history) submitCalls(count int) map[string]int {
	results, names := map[string]int{}, slices.Sorted(maps.Keys(calls))
	for len(results) < count {
		name, n := names[h.random.IntN(len(names))], h.random.IntN(1000)
		if name == "Mark" && h.program == shared.first {
			continue
		}
		submitted, err := shared.client.Submit(h.Context(), h.task("Account."+name, n))
		h.must(err)
		h.commit(func(a *model.Account) { results[submitted.ID] = calls[name](a, n) })
	}
	return results
}

func (h *history) await(results map[string]int) {
	for id, want := range results {
		got, err := tasks.Result[int](h.Context(), shared.client, id)
		if err != nil || got != want {
			h.Fatalf("task %s returns %d, %v; the plain value returns %d", id, got, err, want)
		}
	}
}

func (h *history) fail(n int) {
	ways := [][2]string{
		{"error", "on purpose"}, {"error", "on purpose"}, {"unstorable", "Account.Shapes["},
		{"panic", "on purpose"}, {"exit", "exit"}, {"kill", ""}, {"timeout", "timed out"},
	}
	way := ways[h.random.IntN(len(ways))]
	t := h.task("Account.Fail", way[0], n)
	if way[0] == "timeout" {
		t.Timeout = 50 * time.Millisecond
	}
	h.fails(way[1], t)
}

// restore undoes some calls. The plain value repeats its earlier steps, so it does not depend on
// the codec.
func (h *history) restore() {
	version, earlier := h.version(), slices.Clone(h.changes)
	h.await(h.submitCalls(3))
	h.must(h.ns.Restore(h.Context(), version))
	h.plain, h.changes = &model.Account{}, nil
	for _, c := range earlier {
		h.commit(c)
	}
}

// killDuringCalls kills the leader, or else the worker of the namespace, while calls wait behind a
// slow cell.
func (h *history) killDuringCalls(leader bool) {
	victim := h.run(h.task("Account.Total", 0)).Worker
	if leader {
		status, err := shared.client.Status(h.Context())
		h.must(err)
		victim = status.Leader
	}
	gate, err := shared.client.Submit(h.Context(), tasks.Task{Namespace: h.ns.Name(), Source: `import clock "time"; clock.Sleep(300 * clock.Millisecond)`})
	h.must(err)
	results := h.submitCalls(30)
	_, err = gate.Wait(h.Context())
	h.must(err)
	i := slices.IndexFunc(shared.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == victim })
	h.must(shared.nodes.Kill(i))
	h.await(results)
	h.must(shared.nodes.Restart(h.Context(), i))
}

// compare reads the state through a method, a cell and the client.
func (h *history) compare() {
	h.call(strconv.Quote(h.plain.Describe()), "Account.Describe")
	h.cell(strconv.Itoa(h.plain.Balance+len(h.plain.Shapes)), "Balance + len(Shapes)")
	var large []float64
	h.must(h.ns.Get(h.Context(), "Large", &large))
	if !slices.Equal(large, h.plain.Large) {
		h.Fatal("the variable Large differs from the plain field")
	}
}
