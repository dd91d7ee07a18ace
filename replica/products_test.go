package replica

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/metadata"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/work/kinds"
	"farm/tasks"
)

func TestMachineGetsOnlyTheProductsOfItsTasks(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		machine, admin := c.token(tasks.TokenOptions{Role: tasks.RoleWorker}), client{t, api.NewFarmClient(c.channel(0, &c.secret))}
		assigned, reports := c.manualWorker("m", machine, "arch:arm64", "kind:program", kinds.LevelCapability(kinds.ProductsLevel))
		parts, asWorker := api.NewPartsClient(c.channel(0, machine)), metadata.AppendToOutgoingContext(testContext(t), api.WorkerKey, "m")
		_, err := api.NewPartsClient(c.channel(0, &c.secret)).Put(testContext(t), &api.PutParts{Parts: [][]byte{[]byte("exe")}})
		c.must(err)
		call := func(q *api.Call) {
			t.Helper()
			if e := admin.call(q).Error; e != nil {
				t.Fatal(e)
			}
		}

		// products has the chunks that the tasks have reported. Each is the name of its task, with
		// "files" or "result".
		var products []string
		wantAccess := func(tasks ...string) {
			t.Helper()
			for _, text := range products {
				found, err := parts.Get(asWorker, &api.GetParts{Hashes: manifestOfText(text).Hashes})
				c.must(err)
				if got := string(found.Parts[0]) == text; got != slices.Contains(tasks, text[:3]) {
					t.Errorf("the worker gets the chunk %q: %t, want those of %q", text, got, tasks)
				}
			}
		}
		// run runs a job one task after the other. While a task runs, the worker must get exactly
		// the products of the given tasks.
		run := func(id string, spec *api.JobSpec, access ...[]string) {
			t.Helper()
			spec.Kind, spec.Call, spec.KeepFiles = "program", "F", true
			spec.Attached = &api.Attachments{Program: []*api.Executable{{Arch: "arm64", Content: manifestOfText("exe")}}}
			call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: id, Spec: spec}}})
			for i, producers := range access {
				work := &api.Work{First: uint64(i), Inputs: [][]byte{[]byte("1")}, Call: "F", KeepFiles: true, Divisible: true}
				call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: fmt.Sprint(id, ".", i), Job: id, Kind: "program", Work: work}}})
				a := <-assigned
				wantAccess(producers...)
				files, result := a.Task+" files", a.Task+" result"
				_, err := parts.Put(asWorker, &api.PutParts{Parts: [][]byte{[]byte(files), []byte(result)}})
				c.must(err)
				reports <- &api.Complete{Task: a.Task, Attempt: a.Attempt, Ending: api.Ending_SUCCESS, Done: 1, Outcome: &api.Outcome{},
					Files: manifestOfText(files), LargeResult: manifestOfText(result)}
				admin.call(&api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: a.Task}}})
				products = append(products, files, result)
			}
			call(&api.Call{Op: &api.Call_SealJob{SealJob: &api.SealJob{Id: id, Total: uint64(len(access)), Inputs: uint64(len(access))}}})
		}
		run("a", &api.JobSpec{}, nil, nil)
		run("x", &api.JobSpec{}, nil)
		run("b", &api.JobSpec{From: []string{"a"}}, []string{"a.0"}, []string{"a.1"})
		run("c", &api.JobSpec{FromAll: []string{"b"}, After: []string{"x"}}, []string{"b.0", "b.1"})
		run("d", &api.JobSpec{From: []string{"b"}, FromAll: []string{"x"}}, []string{"b.0", "x.0"}, []string{"b.1", "x.0"})
		run("e", &api.JobSpec{After: []string{"a"}}, nil)
	})
}
