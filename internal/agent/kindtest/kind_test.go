package kindtest

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"farm/embedded"
	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/tasks"
)

var echoKind = &kinds.Kind{Name: "echo", Level: 3, Parts: kinds.Input, Needs: kinds.Input}

// echo is the executor of echoKind. The result of an attempt is its input.
type echo struct{ *agent.Agent }

func (echo) Kind() kinds.Name                            { return echoKind.Name }
func (echo) Capabilities() []string                      { return []string{echoKind.Capability("")} }
func (e echo) Prepare(*attempts.Attempt) agent.Execution { return e }
func (echo) Cancel()                                     {}
func (echo) Discard()                                    {}

func (e echo) Start(a *attempts.Attempt) {
	go func() {
		c := &api.Complete{Task: a.Task, Attempt: a.Number, Ending: api.Ending_SUCCESS, Done: 1, Outcome: &api.Outcome{Value: a.Work.Input}}
		e.Lock()
		defer e.Unlock()
		e.Finish(a, attempts.Report{Complete: c})
		e.Dispatch()
	}()
}

func TestMain(m *testing.M) {
	embedded.Main()
	kinds.All = append(kinds.All, echoKind)
	os.Exit(m.Run())
}

// farm is a farm with one node. Package tasks has no field for the kind, so the test submits
// through the API.
type farm struct {
	*tasks.Client
	t    *testing.T
	conn *grpc.ClientConn
}

func open(t *testing.T) *farm {
	node, err := embedded.Open(t.Context(), t.TempDir(), embedded.Options{Slots: 1, Open: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() })
	f := &farm{Client: node.Client(), t: t}
	f.conn, err = grpc.NewClient(node.Addrs()[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
	f.must(err)
	t.Cleanup(func() { _ = f.conn.Close() })
	for {
		s, err := f.Status(t.Context())
		f.must(err)
		if uint64(s.Level) >= echoKind.Level {
			return f
		}
		time.Sleep(time.Millisecond)
	}
}

func (f *farm) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// call fails the test unless the farm refuses the call with a message that contains refusal. An
// empty refusal means that the call must succeed.
func (f *farm) call(refusal string, c *api.Call) {
	f.t.Helper()
	r, err := api.NewFarmClient(f.conn).One(f.t.Context(), c)
	f.must(err)
	if got := r.GetError().GetMessage(); !strings.Contains(got, refusal) || refusal == "" && got != "" {
		f.t.Errorf("%v: %q, want %q", c, got, refusal)
	}
}

// serve runs a worker for the kind until stop is called.
func (f *farm) serve() (stop func()) {
	g := agent.New(agent.Config{ID: "echoes", Incarnation: 1, Slots: 2, Log: slog.New(slog.DiscardHandler), ReturnAfter: time.Minute, DrainTimeout: time.Minute,
		Dial: func(ctx context.Context) (leaderstream.Stream, error) {
			return api.NewWorkersClient(f.conn).Attach(ctx)
		}})
	g.Add(echo{g})
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = g.Run(ctx) })
	f.t.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

func (f *farm) expect(id, value string) {
	f.t.Helper()
	i, err := f.Wait(f.t.Context(), id)
	f.must(err)
	in, err := f.TaskInput(f.t.Context(), id)
	f.must(err)
	if got, want := fmt.Sprint(i.Kind, " ", in.Kind, " ", i.Worker, " ", string(i.Value)), "echo echo echoes "+value; got != want {
		f.t.Errorf("task %s: %s, want %s", id, got, want)
	}
}

func submit(s *api.Submit) *api.Call { return &api.Call{Op: &api.Call_Submit{Submit: s}} }

func echoTask(id, input string) *api.Submit {
	return &api.Submit{Id: id, Kind: "echo", Queue: "echoes", Work: &api.Work{Input: []byte(input)}}
}

func TestTasksJobsAndSchedules(t *testing.T) {
	tier.Gate(t)
	f, ctx := open(t), t.Context()
	f.call("", submit(echoTask("task", "7")))
	_, err := f.Run(ctx, tasks.Task{Namespace: "all", Source: "var all []int\nfunc Add(n int) []int { all = append(all, n); return all }"})
	f.must(err)
	if i, err := f.Get(ctx, "task"); err != nil || i.State != tasks.Queued || i.Attempt != 0 || !strings.Contains(i.Waiting, "echo") {
		t.Errorf("with only a worker for cells: %+v, %v", i, err)
	}

	f.must(f.PauseQueue(ctx, "default")) // the folds must wait, because this worker lacks the executor for cells
	stop := f.serve()
	f.expect("task", "7")

	schedule := &api.Schedule{Name: "yearly", Spec: "@yearly", Task: echoTask("", "8")}
	f.call("", &api.Call{Op: &api.Call_PutSchedule{PutSchedule: &api.PutSchedule{Schedule: schedule}}})
	run, err := f.RunSchedule(ctx, "yearly")
	f.must(err)
	f.expect(run.ID, "8")

	f.call("", &api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "job", Spec: &api.JobSpec{Kind: "echo", FoldNamespace: "all", FoldCall: "Add"}}}})
	for _, n := range []uint64{2, 0, 1} {
		s := echoTask(fmt.Sprint("job.", n), fmt.Sprint(10+n))
		s.Job, s.Work.First, s.Work.Divisible, s.Wait = "job", n, true, true
		f.call("", submit(s))
	}
	_, err = f.SealJob(ctx, "job", 3)
	f.must(err)
	var results []string
	for j, err := range f.JobHandle("job").Results(ctx) {
		f.must(err)
		results = append(results, string(j))
	}
	stop()
	f.must(f.ResumeQueue(ctx, "default"))
	job, err := f.JobHandle("job").Wait(ctx)
	f.must(err)
	fold, err := f.Wait(ctx, job.LastFold)
	f.must(err)
	if got := fmt.Sprint(results, " ", string(fold.Value)); got != "[10 11 12] [10,11,12]" {
		t.Errorf("results and fold: %s", got)
	}
}

func TestRefusals(t *testing.T) {
	tier.Gate(t)
	f := open(t)
	f.call("", submit(&api.Submit{Id: "cell", Work: &api.Work{}}))
	for refusal, s := range map[string]*api.Submit{
		`the kind of work "shell" is unknown`:      {Id: "a", Kind: "shell", Work: &api.Work{Source: "1"}},
		"a task of the kind echo cannot have code": {Id: "a", Kind: "echo", Work: &api.Work{Source: "1", Input: []byte("1")}},
		"a task of the kind echo needs an input":   {Id: "a", Kind: "echo", Work: &api.Work{}},
		"does not call that handler":               {Id: "a", Needs: []string{"handler:h"}, Work: &api.Work{Source: "1"}},
		"different kind":                           echoTask("cell", "1"),
	} {
		f.call(refusal, submit(s))
	}
	unknown := &api.Submit{Kind: "shell", Work: &api.Work{}}
	f.call("is unknown", &api.Call{Op: &api.Call_PutSchedule{PutSchedule: &api.PutSchedule{Schedule: &api.Schedule{Name: "s", Spec: "@yearly", Task: unknown}}}})
	f.call("is unknown", &api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "j", Spec: &api.JobSpec{Kind: "shell"}}}})
}
