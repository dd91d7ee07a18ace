package apiconv

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// testStage is a job of a pipelineWorld. Its result for an input is a checksum of its version, the
// input and all its products.
type testStage struct {
	name       string
	spec       *api.JobSpec // names the earlier stages
	inputs     uint64
	version    int
	isCommand  bool // it has one input in each task, and reuses results
	stopAfter  uint32
	bad, fatal map[uint64]bool // inputs that return an error, or end their process
	sent       uint64
}

func (x *testStage) result(input uint64, products []string) string {
	return fmt.Sprint(crc32.ChecksumIEEE(fmt.Append(nil, x.name, x.version, input, products)))
}

// pipelineWorld plays the clients, the leader and a worker. A twin loads its state before each
// command, and must have the same records.
type pipelineWorld struct {
	*testing.T
	state         *scheduler.State
	records, twin record.MapRecords
	rnd           *rand.Rand
	stages        []*testStage
	run           int            // number of the times that the pipeline was submitted
	ran           map[string]int // inputs that each stage has run since then
}

func newPipelineWorld(t *testing.T, seed uint64) *pipelineWorld {
	w := &pipelineWorld{T: t, records: record.MapRecords{}, twin: record.MapRecords{}, rnd: rand.New(rand.NewPCG(seed, 0)), ran: map[string]int{}}
	w.state = w.load(w.records)
	w.want(record.OK, &record.FoundCluster{Cluster: "c"})
	w.want(record.OK, &record.RaiseLevel{Level: record.NewestLevel})
	w.want(record.OK, &record.Secure{ // commands need that
		Stage: record.StageSecured, Members: []record.Member{{Node: "n1", Key: record.Fingerprint{1}}},
		Authority: record.Authority{Certificate: []byte("certificate"), PrivateKey: []byte("key")}, Admin: record.Fingerprint{2},
	})
	w.want(record.OK, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 3, Has: []string{"kind:command", "level:12", "level:13"}})
	return w
}

func (w *pipelineWorld) load(records record.MapRecords) *scheduler.State {
	s, err := scheduler.Load(records)
	if err != nil {
		w.Fatal(err)
	}
	return s
}

func (w *pipelineWorld) do(c record.Command) record.Result {
	return w.doAt(w.state.Clock+1, c)
}

func (w *pipelineWorld) doAt(now int64, c record.Command) record.Result {
	w.Helper()
	apply := func(s *scheduler.State) record.Result {
		decoded, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
		if err != nil {
			w.Fatal(err)
		}
		s.Advance(now)
		r := s.Step(decoded)
		s.Effects()
		s.Settle()
		return r
	}
	r := apply(w.state)
	if w.twin != nil {
		apply(w.load(w.twin))
		for key, value := range w.records {
			if !slices.Equal(value, w.twin[key]) {
				w.Fatalf("a replica that has restarted has another record %q after a %T:\n%q, want\n%q", key, c, w.twin[key], value)
			}
		}
	}
	return r
}

func (w *pipelineWorld) want(code record.Code, c record.Command) string {
	w.Helper()
	r := w.do(c)
	if r.Code != code {
		w.Fatalf("%+v, want %v for %T %+v", r, code, c, c)
	}
	return r.Detail
}

func (w *pipelineWorld) id(name string) string { return fmt.Sprint(name, w.run) }

func (w *pipelineWorld) job(name string) *api.Job { return Job(w.state.Job(w.id(name))) }

func (w *pipelineWorld) stage(name string) *testStage {
	return w.stages[slices.IndexFunc(w.stages, func(x *testStage) bool { return x.name == name })]
}

func (w *pipelineWorld) add(name string, inputs uint64, spec *api.JobSpec) *testStage {
	x := &testStage{name: name, spec: spec, inputs: inputs, bad: map[uint64]bool{}, fatal: map[uint64]bool{}}
	w.stages = append(w.stages, x)
	return x
}

func (w *pipelineWorld) openCommand(x *testStage) *record.OpenJob {
	c := &record.OpenJob{ID: w.id(x.name), Earlier: earlierJobs(x.spec)}
	for i := range c.Earlier {
		c.Earlier[i].ID = w.id(c.Earlier[i].ID)
	}
	return c
}

// submitAll submits the stages as new jobs. between follows each command.
func (w *pipelineWorld) submitAll(between func()) {
	w.run++
	clear(w.ran)
	for _, x := range w.stages {
		id := w.id(x.name)
		w.want(record.OK, w.openCommand(x))
		if x.stopAfter > 0 {
			w.want(record.OK, &record.LimitFailures{ID: id, StopAfter: x.stopAfter})
		}
		for x.sent = 0; x.sent < x.inputs; between() {
			w.want(record.OK, w.nextBatch(x))
		}
		w.want(record.OK, &record.SealJob{ID: id, Inputs: x.inputs})
	}
}

func (w *pipelineWorld) nextBatch(x *testStage) *record.Submit {
	size := 1 + w.rnd.Uint64N(8)
	if x.isCommand {
		size = 1
	}
	work := &api.Work{First: x.sent, Divisible: true}
	for range min(size, x.inputs-x.sent) {
		work.Inputs = append(work.Inputs, strconv.AppendUint(nil, x.sent, 10))
		x.sent++
	}
	id := w.id(x.name)
	c, _ := Submit(&api.Submit{Id: mapTaskID(id, work.First), Job: id, Work: work})
	AddMapSpan(w.state, c, work)
	if x.isCommand {
		c.Options.Work, c.Options.Needs = "command", []string{"kind:command"}
		c.Options.Fingerprint = &record.WorkFingerprint{Reuse: true}
		copy(c.Options.Fingerprint.Sum[:], fmt.Sprint(x.name, " ", x.version, " ", work.First))
	}
	return c
}

func valueOfProduct(x record.Product) string {
	v := Task(x.Task)
	if x.Task.Options != nil && x.Task.Options.Work != "" {
		return string(v.Value)
	}
	return string(v.Results[x.Index])
}

// productsFor returns what the input of a running task gets, or the reason why it is skipped.
func (w *pipelineWorld) productsFor(t *record.Task, position uint64) (values []string, skip string) {
	for i, e := range w.state.Pipelines.EarlierOf(t) {
		from := position
		if e.Use != record.FromEach {
			from = 0
		}
		for x := range w.state.Pipelines.Products(t, i, from) {
			if x.Skip != "" {
				return nil, x.Skip
			}
			values = append(values, valueOfProduct(x))
			if e.Use == record.FromEach {
				break
			}
		}
	}
	return values, ""
}

// work ends one attempt, and reports whether there was one.
func (w *pipelineWorld) work() bool {
	running := w.state.Assigned("w")
	if len(running) == 0 {
		return false
	}
	w.report(running[w.rnd.IntN(len(running))])
	return true
}

func (w *pipelineWorld) report(t *record.Task) {
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: 1, Status: record.Stopped}
	c.Duration = int64(time.Second) // so that the worker gets few tasks in advance
	if !t.Cancelling {
		c.Outcome, _ = proto.Marshal(w.call(w.stage(strings.TrimRight(t.Job, "0123456789")), t, c))
	}
	if MayDivide(c) {
		AddParts(w.state, c)
	}
	w.want(record.OK, c)
}

func (w *pipelineWorld) call(x *testStage, t *record.Task, c *record.Complete) *api.Outcome {
	work, _ := Work(t)
	o := &api.Outcome{}
	c.Status = record.Success
	for i := range work.Inputs {
		position := work.First + uint64(i)
		if i > 0 && w.rnd.IntN(8) == 0 {
			c.Yield = &record.Yield{Unstarted: uint32(len(work.Inputs) - i)}
			break
		}
		products, skip := w.productsFor(t, position)
		var failure *api.TaskError
		switch {
		case skip != "":
			failure = &api.TaskError{Kind: "skipped", Message: skip}
		case x.fatal[position]:
			c.Status, c.InputsDone = record.Failure, 0
			return &api.Outcome{Error: &api.TaskError{Kind: "crash"}}
		case x.bad[position]:
			failure = &api.TaskError{Kind: "error"}
		}
		if failure != nil {
			c.Status, o.Error = record.Permanent, failure
			o.Results, o.Failed = append(o.Results, nil), append(o.Failed, &api.InputError{Index: uint32(i), Error: failure})
			continue
		}
		w.ran[x.name]++
		c.InputsDone++
		o.Results = append(o.Results, []byte(x.result(position, products)))
	}
	if x.isCommand {
		return &api.Outcome{Value: o.Results[0], Error: o.Error}
	}
	return o
}

func (w *pipelineWorld) finish() {
	for w.work() || w.state.NextDeadline() == w.state.Clock {
		w.do(&record.Tick{})
	}
}

// retry retries a stage as the leader does. between follows each command.
func (w *pipelineWorld) retry(name string, between func()) {
	q := &api.RetryJob{Id: w.id(name), Round: w.job(name).Retries + 1}
	for _, request := range PipelineRetries(w.state, q, nil) {
		retry := &Retry{Request: request}
		for over := false; !over; {
			var steps []*record.Replace
			var refusal *api.Error
			steps, over, refusal = retry.NextSteps(w.state)
			if refusal != nil {
				w.Fatal(refusal)
			}
			for _, c := range steps {
				w.want(record.OK, c)
				between()
			}
		}
	}
}

// Marks in place of results.
const (
	failedMark  = "failed"
	skippedMark = "skipped"
)

// plainLoop computes the results of all stages without a farm.
func (w *pipelineWorld) plainLoop() map[string][]string {
	all := map[string][]string{}
	lacks := func(result string) bool { return result == failedMark || result == skippedMark }
	for _, x := range w.stages {
		for input := range x.inputs {
			var products, awaited []string
			for _, name := range x.spec.From {
				products = append(products, all[name][input])
			}
			for _, name := range x.spec.FromAll {
				products = append(products, all[name]...)
			}
			for _, name := range x.spec.After {
				awaited = append(awaited, all[name]...)
			}
			result := x.result(input, products)
			switch {
			case slices.ContainsFunc(slices.Concat(products, awaited), lacks):
				result = skippedMark
			case x.bad[input] || x.fatal[input]:
				result = failedMark
			}
			all[x.name] = append(all[x.name], result)
		}
	}
	return all
}

// results reads a stage as a client does.
func (w *pipelineWorld) results(x *testStage) (list []string) {
	id := w.id(x.name)
	for uint64(len(list)) < x.inputs {
		batch := w.state.Task(mapTaskID(id, uint64(len(list))))
		count := int(batch.InputSpan().Count)
		for i := range count {
			t, index := batch, i
			for round := range w.job(x.name).Retries + 1 {
				for _, name := range []string{fmt.Sprintf("%s/r%d", batch.ID, round), fmt.Sprintf("%s/%d/r%d", batch.ID, i, round)} {
					if again := w.state.Task(name); again != nil {
						t, index = again, 0
					}
				}
			}
			list = append(list, resultOfInput(Task(t), index))
		}
	}
	return list
}

func resultOfInput(v *api.Task, index int) string {
	failure := v.Error
	for _, f := range v.Failed {
		if int(f.Index) == index {
			failure = f.Error
		}
	}
	switch {
	case len(v.Value) > 0:
		return string(v.Value)
	case index < len(v.Results) && len(v.Results[index]) > 0:
		return string(v.Results[index])
	case failure.GetKind() == skippedMark:
		return skippedMark
	}
	return failedMark
}

// check compares the results and the counts with a plain loop.
func (w *pipelineWorld) check() {
	w.Helper()
	want := w.plainLoop()
	for _, x := range w.stages {
		got, job := w.results(x), w.job(x.name)
		skipped := len(slices.DeleteFunc(slices.Clone(got), func(result string) bool { return result != skippedMark }))
		if !slices.Equal(got, want[x.name]) || job.Finished == 0 || job.Skipped != uint64(skipped) {
			w.Fatalf("stage %s %v has\n%v, want\n%v\nin the job %v", x.name, x.spec, got, want[x.name], job)
		}
	}
}

// generate adds stages that form one pipeline.
func (w *pipelineWorld) generate() {
	inputs := 1 + w.rnd.Uint64N(20)
	perItem := []string{"a"}
	w.add("a", inputs, &api.JobSpec{})
	for _, name := range []string{"b", "c", "d", "e"}[:1+w.rnd.IntN(4)] {
		previous := w.stages[len(w.stages)-1].name
		item := func() string { return perItem[w.rnd.IntN(len(perItem))] }
		switch spec := new(api.JobSpec); w.rnd.IntN(5) {
		case 0:
			spec.FromAll = []string{previous}
			w.add(name, 1, spec)
		case 1:
			spec.After = []string{previous}
			w.add(name, 3, spec)
		default:
			spec.From = []string{item()}
			if slices.Contains(perItem, previous) {
				spec.From = slices.Compact(append(spec.From, previous))
			} else {
				spec.FromAll = []string{previous}
			}
			w.add(name, inputs, spec)
			perItem = append(perItem, name)
		}
	}
	for _, x := range w.stages {
		x.isCommand = w.rnd.IntN(2) == 0
	}
}

func (w *pipelineWorld) anyStage() *testStage { return w.stages[w.rnd.IntN(len(w.stages))] }

func (w *pipelineWorld) workSometimes() {
	for w.rnd.IntN(2) == 0 && w.work() {
	}
}

func TestPipelinesEqualAPlainLoop(t *testing.T) {
	for seed := range seeds.Range(25, 1000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newPipelineWorld(t, seed)
			w.generate()
			for range w.rnd.IntN(3) {
				x, y := w.anyStage(), w.anyStage()
				x.bad[w.rnd.Uint64N(x.inputs)], y.fatal[w.rnd.Uint64N(y.inputs)] = true, w.rnd.IntN(2) == 0
			}
			w.submitAll(w.workSometimes)
			w.finish()
			w.check()

			w.retry(w.anyStage().name, func() {}) // the faults remain
			w.finish()
			w.check()
			for _, x := range w.stages {
				x.bad, x.fatal = nil, nil
			}
			w.retry(w.anyStage().name, w.workSometimes)
			w.finish()
			w.check()

			edited := w.anyStage()
			edited.version++
			w.submitAll(w.workSometimes)
			w.finish()
			w.check()
			w.checkReuse(edited)
		})
	}
}

// checkReuse checks that a command has run exactly if an edit has reached it. After a job that runs
// again, each one does.
func (w *pipelineWorld) checkReuse(edited *testStage) {
	differs := map[string]bool{edited.name: true}
	for _, x := range w.stages {
		isChanged := func(name string) bool { return differs[name] }
		hasRun := func(name string) bool { return w.ran[name] > 0 }
		differs[x.name] = differs[x.name] || slices.ContainsFunc(slices.Concat(x.spec.From, x.spec.FromAll), isChanged)
		want := 0
		if differs[x.name] || slices.ContainsFunc(x.spec.After, hasRun) {
			want = int(x.inputs)
		}
		if x.isCommand && w.ran[x.name] != want {
			w.Errorf("after an edit of %s, stage %s %v has run %d inputs, want %d", edited.name, x.name, x.spec, w.ran[x.name], want)
		}
	}
}

// newChain returns a world with a stage a, b from it, and c from all of b.
func newChain(t *testing.T, inputs uint64) *pipelineWorld {
	w := newPipelineWorld(t, 1)
	w.add("a", inputs, &api.JobSpec{}).isCommand = true
	w.add("b", inputs, &api.JobSpec{From: []string{"a"}}).isCommand = true
	w.add("c", 1, &api.JobSpec{FromAll: []string{"b"}}).isCommand = true
	return w
}

func TestSkipsNameTheFirstCauseAndAreNoFailures(t *testing.T) {
	w := newChain(t, 5)
	w.add("d", 5, &api.JobSpec{From: []string{"b"}})
	w.stage("a").bad[2] = true
	w.submitAll(func() {})
	if got := w.state.WaitsFor(w.state.Task("c1.0")); got != "job b1" {
		t.Errorf("c waits for %q", got)
	}
	w.finish()
	for id, want := range map[string]string{"b1.2": "this input has failed in job a1", "c1.0": "job a1 has not succeeded"} {
		if got := Task(w.state.Task(id)).Error; got.GetKind() != "skipped" || got.GetMessage() != want {
			t.Errorf("task %s has the error %v, want %q", id, got, want)
		}
	}
	d := w.job("d")
	if failed := w.state.Counts().Failed; failed != 1 || d.Skipped != 1 || d.SkippedTasks != d.Failed {
		t.Errorf("the farm counts %d failed tasks, and d is %v", failed, d)
	}
}

// The retry of a cell has no options, and its result is not in a batch. Neither may count as a
// change.
func TestReuseAfterARetriedCell(t *testing.T) {
	w := newChain(t, 8)
	a := w.stage("a")
	a.isCommand, a.bad[3] = false, true
	w.submitAll(func() {})
	w.finish()
	a.bad = nil
	w.retry("c", func() {})
	w.finish()
	w.submitAll(func() {})
	w.finish()
	w.check()
	if w.ran["b"]+w.ran["c"] > 0 {
		t.Errorf("the stages have run %v inputs", w.ran)
	}
}

func TestAnItemPassesAllStagesFirst(t *testing.T) {
	w := newChain(t, 40)
	w.submitAll(func() {})
	for range 30 {
		w.report(w.state.Assigned("w")[0])
	}
	if w.ran["b"] < 10 {
		t.Errorf("the stages have run %v inputs", w.ran)
	}
}

func TestRetryResumesOnlyEarlierCancelledStages(t *testing.T) {
	w := newChain(t, 10)
	w.submitAll(func() {})
	w.want(record.OK, &record.CancelJob{ID: "b1"})
	w.finish()
	w.retry("a", func() {})
	w.finish()
	if a, b, c := w.job("a"), w.job("b"), w.job("c"); a.State != "succeeded" || b.State != "cancelled" || c.Skipped != 1 {
		t.Fatalf("the jobs are %v, %v and %v", a, b, c)
	}
	w.retry("c", func() {})
	w.finish()
	w.check()
}

func TestStageAtItsLimitOfFailuresCanBeRetried(t *testing.T) {
	w := newChain(t, 10)
	w.stage("a").bad[1], w.stage("b").stopAfter = true, 1
	w.submitAll(w.finish)
	w.finish()
	if b := w.job("b"); b.State != "cancelled" || b.Incomplete != "" || b.Done != 1 {
		t.Fatalf("b is %v", b)
	}
	w.stage("a").bad = nil
	w.retry("a", func() {})
	w.finish()
	w.check()
}

func TestSkippedBatchesStayBatches(t *testing.T) {
	w := newChain(t, 40)
	w.stage("b").isCommand = false
	w.submitAll(func() {})
	tasks := w.job("b").Total
	w.want(record.OK, &record.CancelJob{ID: "a1"})
	w.finish()
	w.retry("c", func() {})
	if got := w.job("b"); got.Total != tasks || got.Skipped != 0 {
		t.Errorf("b has had %d tasks, and is now %v", tasks, got)
	}
	w.finish()
	w.check()
}

func TestStageKeepsItsEarlierJobs(t *testing.T) {
	const day = 24 * 3600 * 1e9
	w := newChain(t, 4)
	w.stage("b").bad[3] = true
	w.submitAll(func() {})
	passDays := func(days int) {
		for range 2 * days {
			w.doAt(w.state.Clock+day/2, &record.Tick{})
		}
	}
	for w.job("a").Finished == 0 {
		w.work()
	}
	if got := w.want(record.Conflict, &record.RemoveJob{ID: "a1"}); !strings.Contains(got, "job b1 needs") {
		t.Error(got)
	}
	w.want(record.Conflict, &record.PurgeTask{ID: "a1.0"})
	w.want(record.OK, &record.WorkerLost{Worker: "w", Incarnation: 1})
	passDays(20)
	w.want(record.OK, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 3, Has: []string{"kind:command", "level:12", "level:13"}})
	w.finish()
	passDays(6)
	w.stage("b").bad = nil
	w.retry("a", func() {})
	w.finish()
	w.check()

	w.want(record.OK, &record.RemoveJob{ID: "a1"})
	passDays(20)
	for key := range w.records {
		if strings.HasPrefix(key, "jl/") || strings.HasPrefix(key, "h/") || strings.HasPrefix(key, "t/") {
			t.Errorf("the record %q remains", key)
		}
	}
}

func TestStagesMustFitTheirEarlierJobs(t *testing.T) {
	w := newPipelineWorld(t, 1)
	w.add("a", 3, &api.JobSpec{})
	w.add("b", 4, &api.JobSpec{})
	w.submitAll(func() {})
	w.want(record.OK, &record.OpenJob{ID: "open1"})
	open := func(from ...string) *record.OpenJob {
		return w.openCommand(&testStage{name: "c", spec: &api.JobSpec{From: from}})
	}
	w.want(record.NotFound, open("none"))
	w.want(record.Conflict, open("open"))
	w.want(record.Invalid, open("a", "b"))
	w.want(record.Limit, open(slices.Repeat([]string{"a"}, record.MaxEarlierJobs+1)...))
	w.want(record.OK, open("a"))
	c := &testStage{name: "c", inputs: 4, isCommand: true}
	w.want(record.OK, w.nextBatch(c))
	w.want(record.Conflict, &record.SealJob{ID: "c1", Inputs: 1})
	c.sent = 3
	w.want(record.Conflict, w.nextBatch(c))
	w.want(record.Invalid, &record.Submit{ID: "other", Job: "c1", Kind: record.Run})
}

// The digest of a large job, and the end of a job for which many tasks wait, both take several log
// entries.
func TestLargeStagesOverAllItems(t *testing.T) {
	w := newPipelineWorld(t, 1)
	w.twin = nil // loading it for each command would take too long
	w.add("a", 12_000, &api.JobSpec{})
	w.add("b", 1, &api.JobSpec{FromAll: []string{"a"}}).isCommand = true
	w.add("c", 6_000, &api.JobSpec{After: []string{"b"}}).isCommand = true
	w.submitAll(func() {})
	for w.job("a").Finished == 0 {
		w.work()
	}
	if got := w.state.WaitsFor(w.state.Task("b1.0")); !strings.Contains(got, "comparison") {
		t.Errorf("b waits for %q", got)
	}
	w.state = w.load(w.records)
	for w.job("b").Finished == 0 {
		w.work()
		w.do(&record.Tick{})
	}
	w.state = w.load(w.records)
	w.finish()
	w.check()
}
