package replica

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/tasks"
)

// manualWorker connects a worker that passes on its assignments, and sends the reports that it
// gets.
func (c *securedCluster) manualWorker(name string, token *credential.Token, has ...string) (<-chan *api.Assign, chan<- *api.Complete) {
	s, err := c.link(name, token, record.NewestLevel).Dial(c.t.Context())
	c.must(err)
	c.must(s.Send(&api.FromWorker{Hello: &api.Hello{Worker: name, Incarnation: 1, Slots: 1, Echo: true, Has: has}}))
	assigned, reports := make(chan *api.Assign, 100), make(chan *api.Complete, 1)
	go func() {
		defer close(assigned)
		for m, err := s.Recv(); err == nil; m, err = s.Recv() {
			for _, i := range m.Instructions {
				if a := i.GetAssign(); a != nil {
					assigned <- a
				}
			}
			time.Sleep(echoPause)
			answer := &api.FromWorker{}
			if len(reports) > 0 {
				answer.Completes = append(answer.Completes, <-reports)
			}
			_ = s.Send(answer) // Recv returns the error
		}
	}()
	return assigned, reports
}

func manifestOfText(s string) *api.Manifest {
	return &api.Manifest{Size: uint64(len(s)), Hashes: chunk.Hashes([]chunk.Hash{chunk.HashOf([]byte(s))})}
}

// The test follows the files of one task from the client to the worker and back.
func TestAttachmentsAndOutputFiles(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startWithoutWork(newFakeCluster(t)), testContext(t)
		user, machine := c.token(tasks.TokenOptions{Name: "user", Role: tasks.RoleRun, Allow: []string{"program"}}), c.token(tasks.TokenOptions{Role: tasks.RoleWorker})
		cl := client{t, api.NewFarmClient(c.channel(0, user))}
		program := &api.Attachments{Program: []*api.Executable{{Arch: "arm64", Content: manifestOfText("exe")}}, Shared: manifestOfText("shared")}
		open := func(a *api.Attachments) *api.Reply {
			return cl.call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "j", Spec: &api.JobSpec{Kind: "program", Call: "F", KeepFiles: true, Attached: a}}}})
		}
		submit := func(input string) *api.Reply {
			return cl.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "j.0", Job: "j", Kind: "program", Needs: []string{"grant:network"}, Wait: input != "input",
				Attached: &api.Attachments{Input: manifestOfText(input)}, Work: &api.Work{Call: "F", Inputs: [][]byte{[]byte("1")}, KeepFiles: true, Divisible: true}}}})
		}
		wantConflict := func(r *api.Reply, part string) {
			t.Helper()
			if r.Error.GetCode() != api.Code_CONFLICT || !strings.Contains(r.Error.Message, part) {
				t.Errorf("want a conflict with %q: %v", part, r)
			}
		}
		wantConflict(open(program), "the farm lacks some of the attached data")
		_, err := api.NewPartsClient(c.channel(0, user)).Put(ctx, &api.PutParts{Parts: [][]byte{[]byte("exe"), []byte("shared"), []byte("input"), []byte("foreign")}})
		c.must(err)
		if spec := open(program).GetJob().GetSpec(); spec.GetAttached().GetShared().GetSize() != 6 || spec.Call != "F" {
			t.Fatalf("the job has %v", spec)
		}
		wantConflict(submit("never sent"), "the farm lacks some of the attached data")
		submit("input")

		assigned, reports := c.manualWorker("m", machine, "arch:arm64", "grant:network", "kind:program")
		a := <-assigned
		if !proto.Equal(a.GetSpec().GetAttached(), program) || !proto.Equal(a.GetAttached(), &api.Attachments{Input: manifestOfText("input")}) ||
			!strings.HasPrefix(a.By, "user.") || !slices.Equal(a.Grants, []string{"grant:network"}) {
			t.Fatalf("the worker gets %v", a)
		}
		parts, asWorker := api.NewPartsClient(c.channel(0, machine)), metadata.AppendToOutgoingContext(ctx, api.WorkerKey, "m")
		for _, value := range []string{"exe", "shared", "input", "foreign"} {
			found, err := parts.Get(asWorker, &api.GetParts{Hashes: manifestOfText(value).Hashes})
			c.must(err)
			if (string(found.Parts[0]) == value) == (value == "foreign") {
				t.Errorf("for %s the worker gets %q", value, found.Parts[0])
			}
		}
		_, err = parts.Put(asWorker, &api.PutParts{Parts: [][]byte{[]byte("output")}})
		c.must(err)
		reports <- &api.Complete{Task: a.Task, Attempt: a.Attempt, Ending: api.Ending_SUCCESS, Done: 1, Files: manifestOfText("output"),
			Outcome: &api.Outcome{Results: [][]byte{[]byte("2")}}}

		waited := cl.call(&api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: "j.0"}}}).GetTask()
		listed := cl.call(&api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: "j", Inputs: 1}}}).GetTasks().GetTasks()
		for i, task := range []*api.Task{waited, listed[0], submit("input").GetTask()} {
			if !proto.Equal(task.GetFiles(), manifestOfText("output")) {
				t.Errorf("answer %d has the task %v", i, task)
			}
		}
		wantConflict(submit("foreign"), "different input files")
		wantConflict(open(&api.Attachments{Program: []*api.Executable{{Arch: "arm64", Content: manifestOfText("foreign")}}}), "different program and shared files")
		program.Program = append([]*api.Executable{{Arch: "amd64", Content: manifestOfText("foreign")}}, program.Program...)
		if r := open(program); r.Error != nil {
			t.Errorf("the same program for a further architecture: %v", r.Error)
		}
		if space := cl.call(&api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus().GetFileRoom(); space != record.MaxFileBytes-uint64(len("exesharedoutput")) {
			t.Errorf("the room for files is %d", space)
		}
	})
}

// The leader stores the bundle of a report, unless it is too large or the worker has no task.
func TestBundlesInReports(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startWithoutWork(newFakeCluster(t)), testContext(t)
		user := c.channel(0, c.token(tasks.TokenOptions{Role: tasks.RoleRun, Allow: []string{"program"}}))
		cl, parts := client{t, api.NewFarmClient(user)}, api.NewPartsClient(user)
		assigned, reports := c.manualWorker("m", c.token(tasks.TokenOptions{Role: tasks.RoleWorker}), "arch:arm64", "kind:program")
		report := func(bundle string, wantStored bool) {
			t.Helper()
			reports <- &api.Complete{Task: "t", Attempt: 1, Ending: api.Ending_SUCCESS, Files: manifestOfText(bundle), Bundle: []byte(bundle)}
			time.Sleep(time.Second)
			found, err := parts.Get(ctx, &api.GetParts{Hashes: manifestOfText(bundle).Hashes})
			c.must(err)
			if stored := string(found.Parts[0]) == bundle; stored != wantStored {
				t.Fatalf("%.20s is stored: %v", bundle, stored)
			}
		}
		report("without a task", false)
		_, err := parts.Put(ctx, &api.PutParts{Parts: [][]byte{[]byte("exe")}})
		c.must(err)
		program := &api.Attachments{Program: []*api.Executable{{Arch: "arm64", Content: manifestOfText("exe")}}}
		if r := cl.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "t", Kind: "program", Attached: program, Work: &api.Work{KeepFiles: true}}}}); r.Error != nil {
			t.Fatal(r.Error)
		}
		<-assigned
		report(strings.Repeat("x", transfer.CarriedBytes+1), false)
		report("output", true)
		if task := cl.call(&api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: "t"}}}).GetTask(); !proto.Equal(task.GetFiles(), manifestOfText("output")) {
			t.Errorf("the task is %v", task)
		}
	})
}

func TestOfferKeepsChunksThatExpireSoon(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startWithoutWork(newFakeCluster(t)), testContext(t)
		parts := api.NewPartsClient(c.channel(0, c.token(tasks.TokenOptions{Role: tasks.RoleRun})))
		_, err := parts.Put(ctx, &api.PutParts{Parts: [][]byte{[]byte("offered"), []byte("abandoned")}})
		c.must(err)
		neededLater := func(hashes ...[]byte) []byte {
			store := c.nodes[0].store
			store.Clock.FollowLeader(store.Clock.LogTime() + record.UploadLease*3/4)
			_, err := store.ProposeWait(ctx, &record.Tick{})
			c.must(err)
			r, err := parts.Offer(ctx, &api.OfferParts{Hashes: slices.Concat(hashes...)})
			c.must(err)
			return r.Hashes
		}
		offered, abandoned := manifestOfText("offered").Hashes, manifestOfText("abandoned").Hashes
		if needed := neededLater(offered); len(needed) > 0 {
			t.Error("the farm asks for a chunk that it has")
		}
		if needed := neededLater(offered, abandoned); !slices.Equal(needed, abandoned) {
			t.Errorf("the farm needs %x, want %x", needed, abandoned)
		}
	})
}
