package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// worksOfLevel10 has the work that release 0.9 does differently.
var worksOfLevel10 = []changedWork{
	{
		what: "the order of a withheld and a later message", begin: beginQuotes, finish: finishQuotes,
		before: "[200,100]", across: "[200,100]", after: "[100,200]",
	},
	{
		what: "the order of a loop's messages after a wait", begin: beginRelay, finish: finishRelay,
		before: "[1,2]", across: "[2,1]", after: "[2,1]",
	},
	{
		what: "the credit of a bank outside an undone step", begin: beginPayment, finish: finishPayment,
		before: "0", across: "60", after: "60",
	},
	{
		what: "the resources of a resumed message", begin: beginSolver, finish: finishSolver,
		before: "map[]", across: "map[licence:1]", after: "map[licence:1]",
	},
	{
		what: "the priority of a part of a batch", begin: beginSlowBatch, finish: finishSlowBatch,
		before: "1", across: "0", after: "0",
	},
}

func TestOpenWorkOfLevel9AcrossAnUpgrade(t *testing.T) {
	m := startOpenWork(t, released.Level9, worksOfLevel10)
	for _, leader := range []int{oldNode, newNode} {
		m.runBeforeTheUpgrade(leader)
		m.mustFail("feature level 10", "restore", "--unpause") // its command would stop the old nodes
	}
	m.begin("open")
	m.beginStandingLoop()
	m.checkLevelHeld()

	m.upgradeAll()
	m.mustRun("restore", "--unpause")
	m.finish("open", func(w changedWork) string { return w.across })
	m.mustRun("task", "wait", "trade")
	m.expect("trader0", "Replies", "2")
	m.runAfterTheUpgrade()
	m.replay()
}

// beginQuotes lets a seller send two prices. The step withholds the first one, because the part of
// the buyer is a transaction that has no place in its line yet.
func beginQuotes(m *mixed, name string) {
	const source = `import "farm"; var prices []int; func Quote(n int) { prices = append(prices, n) }`
	seller, buyer := name+"-seller", name+"-buyer"
	m.must(m.Namespace(name+"_rates").Set(m.ctx, "base", 100))
	m.mustRun("exec", seller+","+buyer, source)
	m.holdBack(buyer)
	cell := fmt.Sprintf(`import rates "ns/%s_rates"; if farm.Namespace() == %q { farm.Send(%q, "Quote", rates.base) }`, name, seller, buyer)
	m.mustRun("exec", "--detach", "--id", name+"-quote", seller+","+buyer, cell)
	m.awaitEnd(name + "-quote-0")
	m.valueOf(seller, fmt.Sprintf(`farm.Send(%q, "Quote", 200)`, buyer))
}

func finishQuotes(m *mixed, name string) string {
	m.must(m.ResumeQueue(m.ctx, name+"-buyer"))
	m.awaitEnd(name + "-quote-0/1")
	return m.valueOf(name+"-buyer", "prices")
}

// beginRelay lets a loop send 1 and 2 through a relay, where 1 waits until 2 has passed.
func beginRelay(m *mixed, name string) {
	const source = `import "farm"; var seen []int
func Note(n int) { seen = append(seen, n) }
func Pass(n int, to string) { farm.Wait(n == 2 || len(seen) > 0); Note(n); farm.Send(to, "Note", n) }`
	origin, relay, sink := name+"-origin", name+"-relay", name+"-sink"
	group := origin + "," + relay + "," + sink
	m.mustRun("exec", group, source)
	m.holdBack(relay)
	cell := fmt.Sprintf(`if farm.Namespace() == %q { for n := 1; n <= 2; n++ { farm.Send(%q, "Pass", n, %q) } }`, origin, relay, sink)
	m.mustRun("exec", "--detach", "--id", name+"-pass", "--rounds", "1", group, cell)
}

func finishRelay(m *mixed, name string) string {
	m.must(m.ResumeQueue(m.ctx, name+"-relay"))
	m.mustRun("task", "wait", name+"-pass")
	return m.valueOf(name+"-sink", "seen")
}

// beginPayment lets a step tell a bank outside its group to pay a supplier, who refuses the credit.
func beginPayment(m *mixed, name string) {
	bank, supplier := name+"-bank", name+"-supplier"
	m.mustRun("exec", bank, `import "farm"; func Pay(to string, n int) { farm.Send(to, "Credit", n) }`)
	m.mustRun("exec", supplier, `money, frozen := 0, true; func Credit(n int) { if frozen { panic("frozen") }; money += n }`)
	m.mustRun("exec", name+"-shop{0..1}", `import "farm"; orders := 0`)
	cell := fmt.Sprintf(`orders++; _ = farm.Send(%q, "Pay", %q, 30)`, bank, supplier)
	m.mustFail("frozen", "exec", "--messages", "--id", name+"-order", name+"-shop{0..1}", cell)
}

func finishPayment(m *mixed, name string) string {
	supplier := name + "-supplier"
	m.mustRun("ns", "undo", "--id", name+"-order", name+"-shop{0..1}")
	m.valueOf(supplier, "frozen = false")
	m.mustRun("task", "retry", "--ns", supplier)
	return m.valueOf(supplier, "money")
}

// solverStep returns the command of a step whose message needs the licence.
func solverStep(name string, flags ...string) args {
	const cell = `import "farm"; _ = farm.SubmitWith(farm.Task{Namespace: %q, Source: "solve()"}, farm.Needs{Resources: map[string]int{"licence": 1}})`
	command := append(args{"exec", "--messages", "--id", name + "-solve", "--cpus", "1"}, flags...)
	return append(command, name+"-mesh{0..1}", fmt.Sprintf(cell, name+"-solver"))
}

func beginSolver(m *mixed, name string) {
	m.mustRun("exec", name+"-solver", `ready := false; func solve() { if !ready { panic("no mesh") } }`)
	m.mustFail("no mesh", solverStep(name)...)
}

func finishSolver(m *mixed, name string) string {
	m.valueOf(name+"-solver", "ready = true")
	m.mustRun(solverStep(name, "--resume", "{}")...)
	return fmt.Sprint(m.awaitEnd(name + "-solve-0/1").Options.Resources)
}

// beginSlowBatch submits a job whose input 400 lets its batch yield.
func beginSlowBatch(m *mixed, name string) {
	inputs := make([]int, 500)
	for i := range inputs {
		inputs[i] = i
	}
	m.must(m.PauseQueue(m.ctx, name))
	spec := tasks.Map{ID: name, Source: slowFold, Call: "F", FoldNamespace: name, FoldCall: "Follow", Queue: name}
	_, err := m.Map(spec, tasks.Values(inputs)).Submit(m.ctx)
	m.must(err)
}

func finishSlowBatch(m *mixed, name string) string {
	m.must(m.ResumeQueue(m.ctx, name))
	m.mustRun("job", "wait", name)
	m.expect(name, "next", "500")
	return fmt.Sprint(m.awaitEnd(name + ".401").Options.Priority)
}

const tradePackage = `package trade

import (
	"farm"
	"time"
)

type Trader struct{ Replies int }

func (t *Trader) Trade() {
	if _, me := farm.Group(); me == 0 {
		farm.To("trader-market").With(farm.Task{Within: time.Second}).Reply((*Trader).Priced).Send((*Trader).Price)
	}
}

func (t *Trader) Price() int              { return 7 }
func (t *Trader) Priced(farm.Reply[int]) { t.Replies++ }
`

// beginStandingLoop starts the loop trade, and lets a request expire while the loop withholds it.
// At level 9, the loop then stands still before the reply.
func (m *mixed) beginStandingLoop() {
	m.must(os.WriteFile(filepath.Join(m.dir, "trade.go"), []byte(tradePackage), 0o600))
	m.mustRun("deploy", "--ns", "trader*=Trader", ".")
	m.holdBack("trader1")
	m.mustRun("call", "--detach", "--id", "trade", "--rounds", "2", "trader{0..1}", "Trade")
	has := func(f tasks.Filter) bool {
		list, err := m.List(m.ctx, f)
		m.must(err)
		return len(list) > 0
	}
	m.until("the request did not expire", func() bool { return has(tasks.Filter{Source: "request", State: tasks.Failed}) })
	m.must(m.ResumeQueue(m.ctx, "trader1"))
	m.valueOf("trader1", "0") // it runs behind the last part of the round
	m.valueOf("trader0", "0") // it would run behind the reply
	if !has(tasks.Filter{Source: "reply", State: tasks.Queued}) {
		m.t.Error("the reply does not wait, so the loop has passed its empty wave at level 9")
	}
}
