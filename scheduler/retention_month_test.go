package scheduler_test

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/scheduler"
	"farm/scheduler/record"
)

var realDays = flag.Int("real-days", 0, "let TestMonth run this number of days at the real limits, and report memory and disk")

const (
	second = int64(time.Second)
	hour   = int64(time.Hour)
	// monthBegins is the log time of the first day.
	monthBegins = 1_800_000_000 * second
)

// work is a task of the service.
type work struct {
	id, queue, job string
	keep           int64
	fails          bool
}

// month is a service that submits 20 tasks in each step. A step takes scale seconds, and the limits
// are divided by scale.
type month struct {
	*testing.T
	*promises
	rnd   *rand.Rand
	scale int64
	now   int64
	index uint64 // of the last log entry

	dirs     []string
	replicas []*fsm.Machine // the first one restarts each day

	admin, token string
	full         bool
	numbers      int // of the IDs so far
	job          work
	jobTasks     uint64
	seen         map[string]int // events that the month must have
}

// TestMonth runs a month of a small service on the state machine of a node. After each step it
// compares the finished tasks with the model. A second replica never restarts, and must have the
// same state.
func TestMonth(t *testing.T) {
	tier.Gate(t)
	if *realDays > 0 {
		m := newMonth(t, 1, 1, 1)
		m.run(int64(*realDays))
		m.report()
		return
	}
	for seed := range seeds.Range(1, 2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newMonth(t, seed, 1800, 2)
			m.run(30)
			m.idle()
			for _, event := range []string{"duplicate", "ID used again", "Keep refused", "disk full", "purged", "retried", "scheduled",
				"short succeeded", "short results", "short failed thumbs", "short failed import"} {
				if scheduler.HasUsualSeed() && m.seen[event] == 0 {
					t.Errorf("the month lacks the event %q: %v", event, m.seen)
				}
			}
			if m.seen["short failed pay"] > 0 {
				t.Error("the failures of other queues have displaced a payment")
			}
		})
	}
}

func newMonth(t *testing.T, seed uint64, scale int64, replicas int) *month {
	m := &month{T: t, rnd: rand.New(rand.NewPCG(seed, 0)), scale: scale, now: monthBegins, seen: map[string]int{}}
	m.promises = &promises{limit: int(1_000_000 / scale), tasks: map[string]*ended{}, lines: map[string]*line{}, early: true}
	for i := range replicas {
		m.dirs = append(m.dirs, t.TempDir())
		m.replicas = append(m.replicas, m.open(i))
	}
	t.Cleanup(func() {
		for _, r := range m.replicas {
			m.must(r.Close())
		}
	})
	key := sha256.Sum256([]byte("admin"))
	m.admin = record.TokenID(record.FirstToken, key)
	m.do(&record.FoundCluster{Cluster: "c"}, &record.RaiseLevel{Level: 4},
		&record.Secure{Stage: record.StageSecured, Members: []record.Member{{Node: "n1", Key: sha256.Sum256([]byte("n1"))}},
			Authority: record.Authority{Certificate: []byte("c"), PrivateKey: []byte("k")}, Admin: key},
		&record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: record.MaxSlots})
	m.token = m.createToken("first")
	report := work{queue: "reports", keep: 2 * day}
	m.do(record.WithToken(m.token, &record.PutSchedule{Name: "report", CatchUp: record.CatchUpNone, Next: m.now + hour, Task: report.submit()}))
	return m
}

func (m *month) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *month) fail(format string, args ...any) {
	m.Helper()
	m.Fatalf("after %v: %s", time.Duration(m.now-monthBegins), fmt.Sprintf(format, args...))
}

func (m *month) open(i int) *fsm.Machine {
	r, err := fsm.Open(fsm.MachineOptions{Dir: m.dirs[i]})
	m.must(err)
	r.View(func(s *scheduler.State) { s.ScaleRetention(uint64(m.scale)) })
	return r
}

func (m *month) view(fn func(*scheduler.State)) { m.replicas[0].View(fn) }

// apply applies one log entry on all replicas.
func (m *month) apply(at int64, commands ...record.Command) (results []record.Result) {
	m.index++
	entry := &raft.Log{Index: m.index, Term: 1, Type: raft.LogCommand, Data: fsm.EncodeEntry(at, commands)}
	for _, r := range m.replicas {
		results = r.Apply(entry).(*fsm.Response).Results
	}
	return results
}

// do applies commands that must succeed.
func (m *month) do(commands ...record.Command) {
	m.Helper()
	if len(commands) == 0 {
		return
	}
	for i, r := range m.apply(m.now, commands...) {
		if r.Code != record.OK {
			m.fail("%+v: %v %s", commands[i], r.Code, r.Detail)
		}
	}
}

// wait lets time pass, with the ticks that the state asks for. It returns the time of the last log
// entry.
func (m *month) wait(d int64) (clock int64) {
	m.now += d
	for {
		var due int64
		m.view(func(s *scheduler.State) { due, clock = s.NextDeadline(), s.Clock })
		if due == 0 || due > m.now {
			return clock
		}
		m.apply(due, &record.Tick{})
	}
}

func (m *month) createToken(name string) string {
	g := record.Grant{Name: name, Role: record.RoleRun, Namespaces: []string{"*"}, Queues: []string{"*"}, Key: sha256.Sum256([]byte(name))}
	g.Handlers = []string{"shop-*"} // a token with patterns needs the hand-over to retry older tasks and to continue their job
	m.do(record.WithToken(m.admin, &record.CreateToken{Grant: g}))
	return record.TokenID(name, g.Key)
}

func (m *month) run(days int64) {
	for m.now < monthBegins+days*day {
		m.wait(m.scale * second)
		m.do(&record.Tick{})
		m.expire(m.now)
		since := m.now - monthBegins
		m.operate(since)
		m.serve(m.demand(since))
		m.runJobs(since)
		m.check()
		if since%day == 0 {
			m.restart()
			m.checkAll()
		}
	}
}

// operate does the work of the operator and of the leader.
func (m *month) operate(since int64) {
	switch since {
	case 10 * hour:
		m.do(&record.RaiseLevel{Level: record.NewestLevel})
		m.early = false
	case 5*day + 2*hour: // during the large job
		old := m.token
		m.token = m.createToken("second")
		m.do(record.WithToken(m.admin, &record.HandOverToken{From: old, To: m.token}))
	case 24*day + 12*hour:
		m.full = true
		m.do(&record.SetFull{Reason: "no space"})
	case 24*day + 15*hour:
		m.purge("succeeded")
		m.purge("keep 24h0m0s")
	case 24*day + 18*hour:
		m.full = false
		m.do(&record.SetFull{})
	}
	if since%hour == 0 && !m.full {
		m.fireSchedule()
	}
	if payments := m.line("failed pay"); since%day == 8*hour && payments.size > 0 {
		if e := payments.all[m.rnd.IntN(len(payments.all))]; e.line != nil {
			m.do(record.WithToken(m.token, &record.Retry{ID: e.id}))
			m.remove(e)
			m.seen["retried"]++
			m.complete([]work{{id: e.id, queue: "pay"}})
		}
	}
}

// purge removes about half of the succeeded tasks of a class.
func (m *month) purge(class string) {
	for _, e := range m.line(class).all {
		if e.line != nil && m.rnd.IntN(2) == 0 {
			m.do(record.WithToken(m.admin, &record.PurgeTask{ID: e.id}))
			m.remove(e)
			m.seen["purged"]++
		}
	}
}

func (m *month) fireSchedule() {
	var x record.Schedule
	m.view(func(s *scheduler.State) { x = *s.Schedule("report") })
	m.do(&record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Times: []int64{m.now}, Next: m.now + hour})
	m.view(func(s *scheduler.State) { x = *s.Schedule("report") })
	if want := m.canKeep(); want != (x.Problem == "") {
		m.fail("the schedule must submit its task: %v; its problem is %q", want, x.Problem)
	}
	if x.Problem == "" {
		m.seen["scheduled"]++
		m.complete([]work{{id: x.LastTask, keep: x.Task.Options.Keep}})
	}
}

func (m *month) newID() string {
	m.numbers++
	return fmt.Sprintf("task-%021d", m.numbers) // as long as the IDs of real clients
}

// demand returns the tasks of one step, apart from those of jobs.
func (m *month) demand(since int64) (list []work) {
	const (
		rate       = 20
		percent    = 100
		repeatBack = 3 // a repeated ID is one of the last repeatBack*limit
	)
	for range rate {
		w := work{id: m.newID(), queue: []string{"mail", "mail", "thumbs", "pay"}[m.rnd.IntN(4)], fails: m.rnd.IntN(percent) == 0}
		switch n := m.rnd.IntN(percent); {
		case n < 8:
			w.keep = hour
		case n < 12:
			w.keep = day
		case n < 13:
			w.keep = 30 * day
		}
		list = append(list, w)
	}
	list[0].id = fmt.Sprintf("task-%021d", max(m.numbers-rate-m.rnd.IntN(repeatBack*m.limit), 0))
	for _, flood := range []struct {
		from, hours int64
		rate        int
		work        work
	}{
		{9 * day, 6, 60, work{queue: "thumbs", fails: true}}, // more than one queue can have
		{11 * day, 4, 60, work{queue: "import", fails: true}},
		{12 * day, 3, 60, work{queue: "export", fails: true}}, // more than all queues can have
		{18 * day, 10, 60, work{queue: "audit", keep: 3 * day}},
	} {
		for i := 0; i < flood.rate && since > flood.from && since <= flood.from+flood.hours*hour; i++ {
			flood.work.id = m.newID()
			list = append(list, flood.work)
		}
	}
	return list
}

// runJobs runs a large job each night, and a small one whose results stay for longer.
func (m *month) runJobs(since int64) {
	switch at := since % day; at {
	case hour, 5 * hour:
		m.job, m.jobTasks = work{job: "job-" + m.newID(), queue: "jobs"}, 0
		if at == 5*hour {
			m.job.keep = 10 * day
		}
		m.do(record.WithToken(m.token, &record.OpenJob{ID: m.job.job}))
	case 4 * hour, 6 * hour:
		m.do(record.WithToken(m.token, &record.SealJob{ID: m.job.job, Total: m.jobTasks}))
		if m.jobTasks == 0 { // all were refused
			m.job.keep = 0
		}
		m.jobEnds(m.job.job, m.job.keep, m.now)
		m.job = work{}
	}
	if m.job.job == "" {
		return
	}
	list := make([]work, 20)
	if m.job.keep != 0 {
		list = list[:1]
	}
	for i := range list {
		list[i] = m.job
		list[i].id = m.newID()
	}
	m.jobTasks += uint64(m.serve(list))
}

func (w *work) submit() *record.Submit {
	options := &record.TaskOptions{Queue: w.queue, Timing: record.Timing{Keep: w.keep}}
	return &record.Submit{ID: w.id, Job: w.job, Kind: record.Run, Body: make([]byte, 100), Options: options}
}

// serve submits tasks, checks the answers, and completes the accepted tasks. It returns their
// number.
func (m *month) serve(list []work) int {
	var commands []record.Command
	for _, w := range list {
		commands = append(commands, record.WithToken(m.token, w.submit()))
	}
	var accepted []work
	canKeep := m.canKeep()
	for i, r := range m.apply(m.now, commands...) {
		w, want := list[i], record.OK
		switch {
		case m.tasks[w.id] != nil:
			want = record.Duplicate
			m.seen["duplicate"]++
		case m.full:
			want = record.Limit
			m.seen["disk full"]++
		case w.keep != 0 && !canKeep:
			want = record.Limit
			m.seen["Keep refused"]++
		case i == 0 && w.job == "":
			m.seen["ID used again"]++
		}
		if r.Code != want {
			m.fail("the submission of %+v is answered with %v %q, want %v", w, r.Code, r.Detail, want)
		}
		if want == record.OK {
			accepted = append(accepted, w)
		}
	}
	m.complete(accepted)
	return len(accepted)
}

func (m *month) complete(list []work) {
	var reports []record.Command
	m.view(func(s *scheduler.State) {
		for _, w := range list {
			c := &record.Complete{Task: w.id, Attempt: s.Task(w.id).Attempt, Worker: "n1", Incarnation: 1, Status: record.Success, Outcome: make([]byte, 50)}
			if w.fails {
				c.Status, c.Cause = record.Permanent, "the bank is down"
			}
			reports = append(reports, c)
			m.taskEnds(&w, m.now)
		}
	})
	m.do(reports...)
}

func has(s *scheduler.State, e *ended) bool {
	if e.job {
		return s.Job(e.id) != nil
	}
	t := s.Task(e.id)
	return t != nil && t.Finished == e.at
}

// check checks that the removed tasks are gone, that those which go next are there, and the real
// retention.
func (m *month) check() {
	m.view(func(s *scheduler.State) {
		for _, e := range m.removed {
			if has(s, e) {
				m.fail("%s is still there, %v after its end", e.id, time.Duration(m.now-e.at))
			}
		}
		m.removed = nil
		for class, l := range m.lines {
			if e := l.oldest(); e != nil && !has(s, e) {
				m.fail("%s of the class %q is gone, %v after its end", e.id, class, time.Duration(m.now-e.at))
			}
		}
		if !m.early {
			m.checkRetention(s.RealRetention(m.now))
		}
	})
}

func (m *month) checkRetention(r *record.RealRetention) {
	got := map[string]int64{"succeeded": r.Tasks, "results": r.Jobs}
	for _, q := range r.Queues {
		got["failed "+q.Queue] = q.Failed
	}
	shortestFailed := week
	for class := range m.lines {
		stay, reported := got[class]
		if !reported {
			stay = week
		}
		if want := m.stay(class, m.now); stay != want {
			m.fail("the class %q stays for %v, but the farm says %v", class, time.Duration(want), time.Duration(stay))
		}
		if stay < week {
			m.seen["short "+class]++
		}
		if strings.HasPrefix(class, "failed") {
			shortestFailed = min(shortestFailed, stay)
		}
	}
	if r.Failed != shortestFailed {
		m.fail("failed tasks stay for %v, but the farm says %v", time.Duration(shortestFailed), time.Duration(r.Failed))
	}
}

// checkAll checks that the farm lists exactly the tasks of the model, the newest first.
func (m *month) checkAll() {
	m.view(func(s *scheduler.State) {
		listed, last := 0, m.now
		for from, more := "", true; more; more = from != "" {
			var err error
			from, err = s.FinishedFrom(from, 500+m.limit/100, func(t *record.Task) bool {
				if m.tasks[t.ID] == nil || t.Finished > last {
					m.fail("the farm lists task %s, which it should not have, or not in this place", t.ID)
				}
				listed++
				last = t.Finished
				return true
			})
			m.must(err)
		}
		if listed != len(m.tasks) {
			m.fail("the farm lists %d tasks, want %d", listed, len(m.tasks))
		}
		m.must(s.CheckRecords(func() error { return nil }))
	})
}

// restart compares the replicas, and loads the first one again.
func (m *month) restart() {
	hashes := map[string]bool{}
	for _, r := range m.replicas {
		_, hash, err := r.Hash(m.Context())
		m.must(err)
		hashes[hash] = true
	}
	if len(hashes) > 1 {
		m.fail("the replicas have different states")
	}
	m.must(m.replicas[0].Close())
	m.replicas[0] = m.open(0)
}

// idle lets the farm be idle until all tasks have expired. A task may remain for a minute longer
// than its retention period.
func (m *month) idle() {
	for range 31 * 4 {
		clock := m.wait(6*hour + second)
		m.expire(max(clock, m.now-60*second))
		m.check()
	}
	m.restart()
	m.checkAll()
	if len(m.tasks) > 0 {
		m.fail("%d tasks remain", len(m.tasks))
	}
}

// report logs the memory and the disk space of the state. The index of tasks is not part of it.
func (m *month) report() {
	kept := len(m.tasks)
	m.promises = nil
	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	file, err := os.Stat(filepath.Join(m.dirs[0], "state.db"))
	m.must(err)
	m.Logf("%d tasks submitted, %d kept; heap after a restart %d MiB, state file %d MiB, of which %d MiB are free",
		m.numbers, kept, (memory.HeapAlloc-ballastBytes)>>20, file.Size()>>20, m.replicas[0].FreeBytes()>>20)
}
