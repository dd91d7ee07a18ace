package budget

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/credential"
	"farm/replica"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// openFarm starts a secured farm in this process. It has one node, because followers apply entries
// in batches whose size depends on the load of the machine. Package embedded would give that node a
// heartbeat of 20 ms, whose timers allocate during most calls on a busy machine.
func openFarm(tb testing.TB) *tasks.Client {
	dir := tb.TempDir()
	token, err := credential.LocalSecret(dir, false)
	must(tb, err)
	node, err := replica.Start(tb.Context(), replica.Config{Data: filepath.Join(dir, "n1"), ID: "n1", Listen: "127.0.0.1:0", Raft: "127.0.0.1:0",
		Slots: 1, Heartbeat: 300 * time.Millisecond, Token: token, HTTP: replica.WebConfig{Address: "127.0.0.1:0"}}) // with HTTP, it also counts for the metrics
	must(tb, err)
	tb.Cleanup(func() { must(tb, node.Stop(context.Background())) })
	c, err := tasks.Options{Token: token.Text()}.Dial(tb.Context(), node.API())
	must(tb, err)
	tb.Cleanup(func() { must(tb, c.Close()) })
	return c
}

// run returns a call that runs a task, whose result must be 2.
func run(tb testing.TB, c *tasks.Client, task tasks.Task) func() {
	return func() {
		info, err := c.Run(tb.Context(), task)
		if err != nil || string(info.Value) != "2" {
			tb.Fatalf("%+v, %v", info, err)
		}
	}
}

func handler(tb testing.TB, _ int) func() {
	c, mux := openFarm(tb), tasks.NewMux()
	tasks.Declare[int64, int64]("next", tasks.Task{}).Handle(mux, func(_ context.Context, n int64) (int64, error) { return n + 1, nil })
	served := make(chan error, 1)
	go func() { served <- c.Serve(tb.Context(), mux, tasks.WorkerOptions{Slots: 1}) }()
	tb.Cleanup(func() { must(tb, <-served) })
	return run(tb, c, tasks.Task{Handler: "next", Input: []byte("1")})
}

func cell(tb testing.TB, _ int) func() { return run(tb, openFarm(tb), tasks.Task{Source: "1+1"}) }

func set(tb testing.TB, _ int) func() {
	ns, value := openFarm(tb).Namespace("n"), int64(1000)
	return func() {
		value++
		if err := ns.SetJSON(tb.Context(), "k", strconv.AppendInt(nil, value, 10)); err != nil {
			tb.Fatal(err)
		}
	}
}

const need = record.NeedHandler + "h"

// founding contains the commands that create a farm with one worker.
var founding = []record.Command{
	&record.FoundCluster{Cluster: "c"},
	&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: []string{need}},
}

// taskID is as long as the IDs of real clients, and ascends like them.
func taskID(i int) string { return fmt.Sprintf("01k9q2x7-task-%013d", i) }

// lifeOf returns the commands that submit and complete task number i.
func lifeOf(i int) []record.Command {
	id := taskID(i)
	return []record.Command{
		&record.Submit{ID: id, Kind: record.Run, Body: make([]byte, 100), Options: &record.TaskOptions{Needs: []string{need}}},
		&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Outcome: make([]byte, 50), Duration: 1e6},
	}
}

// noRecords forgets all records, so that it allocates nothing.
type noRecords struct{}

func (noRecords) Get(string) []byte                              { return nil }
func (noRecords) Put(string, []byte)                             {}
func (noRecords) Delete(string)                                  {}
func (noRecords) Scan(string, string, func(string, []byte) bool) {}

func step(tb testing.TB, calls int) func() {
	s, err := scheduler.Load(noRecords{})
	must(tb, err)
	for _, c := range founding {
		s.Step(c)
	}
	lives := make([][]record.Command, calls)
	for i := range lives {
		lives[i] = lifeOf(i)
	}
	tb.Cleanup(func() { wantSucceeded(tb, s, calls-len(lives)) })
	return func() {
		for _, c := range lives[0] {
			s.Step(c)
			s.Effects()
		}
		lives = lives[1:]
	}
}

func wantSucceeded(tb testing.TB, s *scheduler.State, want int) {
	if got := s.Counts().Succeeded; got != uint64(want) {
		tb.Errorf("%d of %d tasks have succeeded", got, want)
	}
}

// entries returns a log with the founding commands and then one entry for the life of each task.
func entries(tasks int) []*raft.Log {
	log := []*raft.Log{{Index: 1, Term: 1, Data: fsm.EncodeEntry(1, founding)}}
	for i := range tasks {
		log = append(log, &raft.Log{Index: uint64(i + 2), Term: 1, Data: fsm.EncodeEntry(int64(i+2), lifeOf(i))})
	}
	return log
}

// openMachine returns a state machine that writes to disk only when it must.
func openMachine(tb testing.TB, dir string) *fsm.Machine {
	m, err := fsm.Open(fsm.MachineOptions{Dir: dir, FlushEvery: time.Hour})
	must(tb, err)
	return m
}

func apply(tb testing.TB, calls int) func() {
	m, log, done := openMachine(tb, tb.TempDir()), entries(calls), 0
	m.ApplyBatch(log[:1])
	tb.Cleanup(func() {
		m.View(func(s *scheduler.State) { wantSucceeded(tb, s, done) })
		must(tb, m.Close())
	})
	return func() {
		done++
		m.ApplyBatch(log[done : done+1])
	}
}

// storedTasks is the number of tasks in one call of store, and in the state of read.
const storedTasks = 2000

func store(tb testing.TB, _ int) func() {
	log := entries(storedTasks)
	return func() {
		m := openMachine(tb, tb.TempDir())
		m.ApplyBatch(log)
		m.View(func(s *scheduler.State) { wantSucceeded(tb, s, storedTasks) })
		must(tb, m.Close())
	}
}

func read(tb testing.TB, _ int) func() {
	dir, id := tb.TempDir(), taskID(storedTasks/2)
	m := openMachine(tb, dir)
	m.ApplyBatch(entries(storedTasks))
	must(tb, m.Close())
	m = openMachine(tb, dir)
	tb.Cleanup(func() { must(tb, m.Close()) })
	find := func(s *scheduler.State) {
		if s.Task(id) == nil {
			tb.Fatalf("task %s is missing", id)
		}
	}
	return func() { m.View(find) }
}
