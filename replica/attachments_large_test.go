package replica

import (
	"bytes"
	"fmt"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/tasks"
)

// longestManifest returns a manifest of the greatest size with the most chunks, and the few
// different chunks of its value.
func longestManifest() (*api.Manifest, [][]byte) {
	count := chunk.MostChunks(bundle.MaxSize)
	short := make([]byte, bundle.MaxSize/count)
	long := make([]byte, len(short)+1)
	longOnes := int(bundle.MaxSize % count)
	shortHash, longHash := chunk.HashOf(short), chunk.HashOf(long)
	hashes := append(bytes.Repeat(shortHash[:], int(count)-longOnes), bytes.Repeat(longHash[:], longOnes)...)
	return &api.Manifest{Size: bundle.MaxSize, Hashes: hashes}, [][]byte{short, long}
}

// The largest shared, input and output files fit into the messages and log entries of a job, beside
// the largest input.
func TestLargestBundles(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startWithoutWork(newFakeCluster(t)), testContext(t)
		user := c.channel(0, c.token(tasks.TokenOptions{Role: tasks.RoleRun, Allow: []string{"program"}}))
		call := func(q *api.Call) *api.Reply {
			t.Helper()
			r, err := api.NewFarmClient(user).One(ctx, q, grpc.MaxCallRecvMsgSize(api.MaxMessage))
			if err != nil || r.Error != nil {
				t.Fatal(err, r.GetError())
			}
			return r
		}
		files, parts := longestManifest()
		_, err := api.NewPartsClient(user).Put(ctx, &api.PutParts{Parts: append(parts, []byte("exe"))})
		c.must(err)
		attached := &api.Attachments{Program: []*api.Executable{{Arch: "arm64", Content: manifestOfText("exe")}}, Shared: files}
		call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "j", Spec: &api.JobSpec{Kind: "program", Call: "F", KeepFiles: true, Attached: attached}}}})
		input := fmt.Appendf(nil, "%q", bytes.Repeat([]byte("x"), record.MaxBodyBytes-100))
		call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "j.0", Job: "j", Kind: "program", Needs: []string{"level:5"},
			Attached: &api.Attachments{Input: files}, Work: &api.Work{Call: "F", Inputs: [][]byte{input}, KeepFiles: true}}}})

		assigned, reports := c.manualWorker("m", c.token(tasks.TokenOptions{Role: tasks.RoleWorker}), "arch:arm64", "kind:program")
		a := <-assigned
		if !proto.Equal(a.GetAttached().GetInput(), files) || !proto.Equal(a.GetSpec().GetAttached(), attached) {
			t.Fatal("the worker lacks the files")
		}
		reports <- &api.Complete{Task: a.Task, Attempt: a.Attempt, Ending: api.Ending_SUCCESS, Done: 1, Files: files,
			Outcome: &api.Outcome{Results: [][]byte{[]byte("2")}, Stdout: bytes.Repeat([]byte("x"), record.MaxOutcome-100)}}
		waited := call(&api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: "j.0"}}}).GetTask()
		listed := call(&api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: "j", Inputs: 1}}}).GetTasks().GetTasks()
		for _, task := range []*api.Task{waited, listed[0]} {
			if !proto.Equal(task.GetFiles(), files) {
				t.Errorf("the task is %s without its files: %v", task.State, task.Error)
			}
		}
	})
}
