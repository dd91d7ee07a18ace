package compat

import (
	"slices"
	"strings"

	"farm/api"
	"farm/tasks"
)

const transfer = `import ("ns/payer"; "ns/payee"); payer.n--; payee.n++`

// checkNoTransactions checks that a farm with a node of the release refuses transactions. If both the
// leader and the worker run the release, its compiler gives the reason.
func (m *mixed) checkNoTransactions(leaderIsOld bool) {
	m.t.Helper()
	m.must(m.View("payer", "payee").Push(m.ctx, "n", 0))
	for source, oldReason := range map[string]string{transfer: "is not allowed", `import "farm"; farm.Wait(false)`: "undefined: farm.Wait",
		`import "farm"; farm.Send("payee", "F", 1, 2)`: "undefined: farm.Send"} {
		for range 3 {
			_, err := m.Run(m.ctx, tasks.Task{Source: source})
			if err == nil || !strings.Contains(err.Error(), api.NoTransactions) && !(leaderIsOld && strings.Contains(err.Error(), oldReason)) {
				m.t.Fatalf("%s: %v", source, err)
			}
		}
	}
	err := m.Update(m.ctx, func(tx *tasks.Tx) error { return tx.Namespace("payer").Set("n", 1) })
	if err == nil || !strings.Contains(err.Error(), api.NoTransactions) {
		m.t.Fatalf("Update: %v", err)
	}
	m.checkBalances(0, 0)
}

func (m *mixed) checkTransactions() {
	m.t.Helper()
	m.must(m.View("payer", "payee").Push(m.ctx, "n", 0))
	_, err := m.Run(m.ctx, tasks.Task{Source: transfer})
	m.must(err)
	m.checkBalances(-1, 1)
}

func (m *mixed) checkBalances(want ...int) {
	m.t.Helper()
	got, err := tasks.Pull[int](m.ctx, m.View("payer", "payee"), "n")
	m.must(err)
	if !slices.Equal(got, want) {
		m.t.Fatalf("the balances are %v, want %v", got, want)
	}
}
