package scripttest

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/internal/base/wire"
	"farm/internal/work/group"
	"farm/scheduler"
	"farm/scheduler/record"
)

const bank = "bank"

// farm is a scheduler with one worker. It panics if it meets something that no history explains.
type farm struct {
	*scheduler.State
	records record.MapRecords
	script  script
	cells   map[string]cell // by their source
	ids     int
	// patience is the number of submissions and reports until the client is interrupted.
	patience int
	isKilled bool // such a client cannot stop its work
	// changers has the IDs of the commands that have changed each namespace, in the order of their
	// first changes.
	changers map[string][]string
	// releases counts how often the user has freed the ID of a loop without receipts, by removing
	// the loop.
	releases map[string]int
}

func newFarm() *farm {
	f := &farm{records: record.MapRecords{}, cells: map[string]cell{}, patience: math.MaxInt, changers: map[string][]string{}, releases: map[string]int{}}
	f.load()
	f.Advance(int64(time.Hour))
	f.must(&record.RaiseLevel{Level: record.NewestLevel})
	f.must(&record.AdoptWork{})
	f.must(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 1, Slots: 64, Has: []string{"level:10", "level:11", "level:12", "level:9"}})
	return f
}

// load replaces the state by that of a new leader.
func (f *farm) load() {
	if f.State != nil {
		f.Settle()
	}
	var err error
	if f.State, err = scheduler.Load(f.records); err != nil {
		panic(err)
	}
}

func (f *farm) do(c record.Command) record.Result {
	f.Advance(f.Now() + 1)
	r := f.Step(c)
	f.Effects()
	return r
}

func (f *farm) must(c record.Command) {
	if r := f.do(c); r.Code != record.OK {
		panic(fmt.Sprintf("%T: %s", c, r.Detail))
	}
}

func (f *farm) generatedID() string {
	f.ids++
	return fmt.Sprintf("%0*d", group.StepStemLength, f.ids) + group.StepBlanks
}

// field encodes the first field of a message: the source of a task, or the value in its outcome.
func field(text string) []byte { return wire.AppendString([]byte{1<<3 | 2}, text) }

func (f *farm) body(c cell) []byte {
	f.cells[c.String()] = c
	return field(c.String())
}

// work lets the worker end one task, and reports whether it had one.
func (f *farm) work() bool {
	for {
		for _, t := range f.Assigned("w") {
			if f.Head(t.Namespace) == t {
				f.must(f.run(t))
				return true
			}
		}
		if due := f.NextDeadline(); due == 0 || due > f.Now()+int64(time.Second) {
			return false
		}
		f.Advance(max(f.NextDeadline(), f.Now()+1))
	}
}

// wait moves the clock, and lets the worker end all tasks.
func (f *farm) wait(d time.Duration) {
	for f.work() {
	}
	f.Advance(f.Now() + int64(d))
	for f.work() {
	}
}

// attempt is a cell that runs in a namespace.
type attempt struct {
	*farm
	task    *record.Task
	report  *record.Complete
	changes map[string]string
	value   uint64
}

func (f *farm) run(t *record.Task) *record.Complete {
	a := &attempt{farm: f, task: t, changes: map[string]string{}}
	a.report = &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch,
		BaseVersion: f.Namespace(t.Namespace).Version, Status: record.Success}
	for _, s := range f.cells[wire.NewReader(t.ReadBody()[1:]).String()] {
		a.execute(s)
	}
	if a.report.Status != record.Success {
		a.report.Submits = nil
		return a.report
	}
	for _, key := range slices.Sorted(maps.Keys(a.changes)) {
		if before, _ := f.Item(t.Namespace, key); string(before) != a.changes[key] {
			a.report.Delta.Put = append(a.report.Delta.Put, record.Item{Key: key, Value: []byte(a.changes[key])})
		}
	}
	a.report.Outcome = field(fmt.Sprint(a.value))
	f.noteChanger(t.Namespace, commandOf(t.ID))
	return a.report
}

func commandOf(task string) string { return task[:strings.IndexAny(task+"/", "/-")] }

func (f *farm) noteChanger(namespace, id string) {
	if !slices.Contains(f.changers[namespace], id) && !group.IsGenerated(id) && id != "" {
		f.changers[namespace] = append(f.changers[namespace], id)
	}
}

func (a *attempt) item(key string) string {
	stored, _ := a.Item(a.task.Namespace, key)
	text := cmp.Or(a.changes[key], string(stored))
	if text == "" {
		a.report.Status, a.report.Cause = record.Permanent, "undefined: "+key
	}
	return text
}

func (a *attempt) evaluate(operand string) uint64 {
	if name, isCall := strings.CutSuffix(operand, "()"); isCall {
		for _, s := range a.cells[a.item("d/"+name)] {
			return a.evaluate(s.operand) + s.k
		}
		return 0
	}
	if operand == "0" {
		return 0
	}
	n, _ := strconv.ParseUint(a.item("v/"+operand), 10, 64) // item has failed the attempt
	return n
}

func (a *attempt) assign(name string, value uint64) {
	a.changes["v/"+name], a.value = fmt.Sprint(value), value
}

func (a *attempt) send(to string, delay time.Duration, s statement) {
	id := fmt.Sprint(cmp.Or(a.SubtaskBase(a.task), a.task.ID), "/", len(a.report.Submits)+1)
	a.report.Submits = append(a.report.Submits, &record.Submit{ID: id, Namespace: to, Kind: record.Run, Body: a.body(cell{s}), Delay: int64(delay)})
}

func (a *attempt) execute(s statement) {
	switch s.action {
	case define:
		a.assign(s.name, a.evaluate(s.operand)+s.k)
	case update:
		a.assign(s.name, a.evaluate(s.name)*31+a.evaluate(s.operand)+s.k)
	case declare:
		a.evaluate(s.operand)
		a.body(cell{s})
		a.changes["d/"+s.name] = s.String()
	case receiver:
		a.changes["v/sum"], a.changes["d/Add"] = "0", s.String()
	case add:
		a.assign("sum", a.evaluate("sum")+s.k)
	case pass:
		members := a.script.namespaces(inGroup)
		a.send(members[(slices.Index(members, a.task.Namespace)+1)%len(members)], 0, statement{action: add, k: a.evaluate(s.operand)})
	case collect:
		a.send(a.script.namespaces(inCollector)[0], 0, statement{action: add, k: a.evaluate(s.operand)})
	case pay:
		round, _, members := a.RoundOf(a.task)
		if members == nil { // the ID of a single task stays taken only as long as the task is kept
			round = uint64(a.Now() / int64(7*day))
		}
		id := commandOf(a.task.ID)
		a.send(bank, time.Hour, statement{action: credit, name: fmt.Sprint(id, "_", a.releases[id], "_", a.task.Namespace, "_", round)})
	case credit:
		before, _ := a.Item(bank, "v/"+s.name)
		a.changes["v/"+s.name] = string(before) + "paid"
	case look:
		a.value = a.evaluate(s.operand)
	}
}

var (
	errInterrupted = errors.New("interrupted")
	errFailed      = errors.New("a task has failed")
)

// refusal is the answer for which the command exits with 4.
type refusal struct{ record.Result }

func (r *refusal) Error() string { return r.Detail }

func answerOf(r record.Result) error {
	if r.Code == record.OK || r.Code == record.Duplicate {
		return nil
	}
	return &refusal{r}
}

func (f *farm) isInterrupted() bool {
	f.patience--
	return f.patience < 0
}

// await waits for the tasks of a command, including its messages.
func (f *farm) await() error {
	for f.work() {
		if f.isInterrupted() {
			return errInterrupted
		}
	}
	return nil
}

// exec runs a command of the script, and returns the values that it prints.
func (f *farm) exec(c command, resumes bool) (values string, err error) {
	names := f.script.namespaces(c.place)
	switch {
	case c.isSet:
		return "", f.set(c, names)
	case c.rounds > 0:
		return "", f.loop(c, names, resumes)
	case len(names) > 1:
		return f.step(c, names, resumes)
	}
	return f.submitAll(c, "", names, []string{cmp.Or(c.id, f.generatedID())})
}

func (f *farm) set(c command, names []string) error {
	s := c.cell[0]
	for _, name := range names {
		if f.isInterrupted() {
			return errInterrupted
		}
		delta := record.Delta{Put: []record.Item{{Key: "v/" + s.name, Value: fmt.Append(nil, s.k)}}}
		task := &record.Submit{ID: f.generatedID(), Namespace: name, Kind: record.Patch, Naming: record.Naming{Variable: s.name, SetID: c.id}}
		if c.id != "" {
			task.ID = fmt.Sprintf("set-%.12x-%.12x", sha256.Sum256([]byte(c.id+name+s.name)), sha256.Sum256(delta.Encode()))
		}
		if f.Ledgers().SetAt(task) == 0 {
			task.Body = delta.Encode()
			f.noteChanger(name, c.id)
		}
		if err := cmp.Or(answerOf(f.do(task)), f.await()); err != nil {
			return err
		}
	}
	return nil
}

func (f *farm) open(c *record.OpenStep) record.Result {
	r := f.do(c)
	if r.Leftover {
		f.must(&record.ChangeStep{ID: c.ID, Change: record.RemoveStep})
		f.wait(0)
		r = f.do(c)
	}
	return r
}

func (f *farm) loop(c command, names []string, resumes bool) error {
	const anyLosses = 5 // such a limit prevents store intervals, which the model of the worker lacks
	part := &record.Submit{Kind: record.Run, Body: f.body(c.cell), Options: &record.TaskOptions{}}
	part.Options.FailAfterLosses = anyLosses
	id := cmp.Or(c.id, f.generatedID())
	if err := answerOf(f.open(&record.OpenStep{ID: id, Group: names, Rounds: c.rounds, Task: part, Resume: resumes})); err != nil {
		return err
	}
	if err := f.await(); err != nil {
		if !f.isKilled {
			f.must(&record.ChangeStep{ID: id, Change: record.StopStep})
		}
		return err
	}
	if f.StepInfo(id, nil).State != record.Succeeded {
		return errFailed
	}
	return nil
}

func (f *farm) step(c command, names []string, resumes bool) (values string, err error) {
	open := &record.OpenStep{ID: cmp.Or(c.id, f.generatedID()), Group: names, Watched: true, Resume: resumes}
	if resumes {
		open.Task = &record.Submit{Kind: record.Run, Body: f.body(c.cell)}
	}
	r := f.open(open)
	if err := answerOf(r); err != nil {
		return "", err
	}
	var ids []string
	for position := range names {
		ids = append(ids, group.TaskID(open.ID, position))
	}
	if r.Code == record.Duplicate { // the step gets no record
		return f.submitAll(c, "", names, ids)
	}
	values, err = f.submitAll(c, open.ID, names, ids)
	if err != nil && !f.isKilled {
		f.do(&record.ChangeStep{ID: open.ID, Change: record.SealStep})
	}
	if err == nil && len(f.StepDetails(open.ID, nil).Failed) > 0 {
		err = errFailed
	}
	return values, err
}

func (f *farm) submitAll(c command, step string, names, ids []string) (values string, err error) {
	body := f.body(c.cell)
	for i, name := range names {
		if f.isInterrupted() {
			return "", errInterrupted
		}
		if err := answerOf(f.do(&record.Submit{ID: ids[i], Namespace: name, Kind: record.Run, Body: body, Step: step})); err != nil {
			return "", err
		}
		if t := f.Task(ids[i]); t.Namespace != name || !bytes.Equal(t.ReadBody(), body) {
			return "", &refusal{record.Result{Code: record.Conflict, Detail: "the task exists with different work"}}
		}
	}
	// A skipped command waits for nothing, so the work of a killed client can outlast several of
	// them.
	isSkipped := !slices.ContainsFunc(ids, f.IsLive) && !c.has(pass) && !c.has(collect)
	if !isSkipped {
		if err := f.await(); err != nil {
			return "", err
		}
	}
	for _, id := range ids {
		t := f.Task(id)
		if t.State != record.Succeeded {
			return "", errFailed
		}
		values += fmt.Sprintf(" %q", t.Outcome)
	}
	return values, nil
}

// change runs a task that changes a whole namespace, and reports whether it has succeeded.
func (f *farm) change(namespace string, kind record.Kind, body []byte) bool {
	id := f.generatedID()
	r := f.do(&record.Submit{ID: id, Namespace: namespace, Kind: kind, Body: body})
	f.wait(0)
	return r.Code == record.OK && f.Task(id).State == record.Succeeded
}

func (f *farm) remove(names ...string) {
	for _, name := range names {
		if f.change(name, record.Drop, []byte{1}) {
			delete(f.changers, name)
		}
	}
}

// variables returns the values in a namespace.
func (f *farm) variables(namespace string) map[string]string {
	values := map[string]string{}
	f.Items(namespace, 0, func(key string, value []byte, _ uint64) {
		if name, isVariable := strings.CutPrefix(key, "v/"); isVariable {
			values[name] = string(value)
		}
	})
	return values
}
