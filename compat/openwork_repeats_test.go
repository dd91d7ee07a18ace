package compat

import (
	"fmt"
	"os"
	"path/filepath"

	"farm/tasks"
)

// This file has the work that level 11 repeats more or less often than level 10.

// importRow runs a map whose subtask adds a row to the table with the given name.
func importRow(m *mixed, job, table string) {
	startImport(m, job, table)
	_, err := m.JobHandle(job).Wait(m.ctx)
	m.must(err)
}

func startImport(m *mixed, job, table string) {
	const source = `import "farm"
func Import(table string) int {
	farm.Submit(farm.Task{ID: table + "-row", InJob: true, Namespace: table, Source: "Insert()"})
	return 0
}`
	_, err := m.Map(tasks.Map{ID: job, Source: source, Call: "Import"}, tasks.Values([]string{table})).Submit(m.ctx)
	m.must(err)
}

// beginRemovedRow lets the subtask of a map fail, and removes it.
func beginRemovedRow(m *mixed, name string) {
	table := name + "-table"
	m.mustRun("exec", table, `rows, locked := 0, true; func Insert() { if locked { panic("locked") }; rows++ }`)
	importRow(m, name+"-first", table)
	m.valueOf(table, "locked = false")
	m.mustRun("task", "remove", table+"-row")
}

func finishRemovedRow(m *mixed, name string) string {
	importRow(m, name+"-second", name+"-table")
	return m.valueOf(name+"-table", "rows")
}

// beginCancelledRow cancels the subtask of a map, retries the job, and removes the task that has added the row.
func beginCancelledRow(m *mixed, name string) {
	table, job := name+"-cancelled-table", name+"-cancelled-first"
	m.mustRun("exec", table, `rows := 0; func Insert() { rows++ }`)
	m.holdBack(table)
	startImport(m, job, table)
	m.until("the map submits no subtask", func() bool {
		_, err := m.Get(m.ctx, table+"-row")
		return err == nil
	})
	m.mustRun("task", "cancel", table+"-row")
	m.must(m.ResumeQueue(m.ctx, table))
	_, err := m.JobHandle(job).Wait(m.ctx)
	m.must(err)
	m.mustRun("job", "retry", job)
	_, err = m.JobHandle(job).Wait(m.ctx)
	m.must(err)
	m.mustRun("task", "remove", "--force", table+"-row/r1")
}

func finishCancelledRow(m *mixed, name string) string { return finishRemovedRow(m, name+"-cancelled") }

const partyPackage = `package shop

import (
	"farm"
	"fmt"
)

type Party struct{ Answer string }

func (p *Party) Bid(shop string)         { farm.To(shop).Reply((*Party).Learn).Send((*Party).Sell) }
func (p *Party) Sell() (int, error)      { return 0, fmt.Errorf("attempt %d", farm.Attempt()) }
func (p *Party) Learn(r farm.Reply[int]) { p.Answer = r.Err.Error() }
`

// beginDeclinedRequest starts a loop with two retries, whose request waits in a shop that will decline it.
func beginDeclinedRequest(m *mixed, name string) {
	folder, shop := filepath.Join(m.dir, "shop"), name+"-party-shop"
	m.must(os.MkdirAll(folder, 0o700))
	m.must(os.WriteFile(filepath.Join(folder, "shop.go"), []byte(partyPackage), 0o600))
	m.mustRun("deploy", "--ns", name+"-party*=Party", folder)
	m.holdBack(shop)
	m.mustRun("call", "--detach", "--id", name+"-bid", "--rounds", "1", "--retries", "2", "--backoff", "1ms", name+"-party", "Bid", shop)
	m.until("the loop sends no request", func() bool {
		list, err := m.List(m.ctx, tasks.Filter{Source: "request", Namespace: shop})
		m.must(err)
		return len(list) > 0
	})
}

func finishDeclinedRequest(m *mixed, name string) string {
	m.must(m.ResumeQueue(m.ctx, name+"-party-shop"))
	m.mustRun("task", "wait", name+"-bid")
	return m.valueOf(name+"-party", "Answer")
}

// onceStep is a step whose only part must run at most once. Its command is that of the release, or of this version.
type onceStep struct{ ofRelease bool }

// command returns the program and the arguments of the step, and the name of both the step and its namespace.
func (s onceStep) command(m *mixed, name string) (binary string, words args, id string) {
	binary, id = current, name+"-once"
	if s.ofRelease {
		old, err := m.release.Binary(m.ctx)
		m.must(err)
		binary, id = old, name+"-once-old"
	}
	const cell = "if slow { time.Sleep(time.Hour) }; runs++"
	return binary, args{"exec", "--messages", "--id", id, "--fail-after-losses", "1", id, cell}, id
}

// begin interrupts the step while its part runs.
func (s onceStep) begin(m *mixed, name string) {
	binary, words, id := s.command(m, name)
	m.mustRun("exec", id, `import "time"; slow, runs := true, 0; _ = time.Hour`)
	cmd := m.prepare(binary, words...)
	m.must(cmd.Start())
	m.until("the part does not start", func() bool {
		i, err := m.Get(m.ctx, id)
		return err == nil && i.State == tasks.Running
	})
	m.must(cmd.Process.Signal(os.Interrupt))
	if cmd.Wait() == nil {
		m.t.Error("the interrupted step has succeeded")
	}
	m.valueOf(id, "slow = false")
}

func (s onceStep) finish(m *mixed, name string) string {
	binary, words, id := s.command(m, name)
	_, err := m.command(binary, words...)
	return fmt.Sprintf("%s runs, fails: %t", m.valueOf(id, "runs"), err != nil)
}
