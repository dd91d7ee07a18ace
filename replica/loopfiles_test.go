package replica

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/testutil/faketime"
	"farm/scheduler"
	"farm/scheduler/record"
)

// shootFilm runs the loop "film" without a real worker. Each round creates a bundle of 512 KiB.
func shootFilm(t *testing.T, n *Node, rounds uint64) {
	commit := func(c record.Command) {
		t.Helper()
		if err := n.store.Commit(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	upload := func(text string) *chunk.Manifest {
		hash := chunk.HashOf([]byte(text))
		commit(&record.Upload{Hash: hash, Bytes: []byte(text)})
		return &chunk.Manifest{Size: uint64(len(text)), Chunks: []chunk.Hash{hash}}
	}
	has := []string{"arch:amd64", "kind:program", "level:10", "level:9"}
	commit(&record.WorkerUp{Worker: "camera", Node: "camera", Incarnation: 1, Slots: 1, Has: has})
	body, err := proto.Marshal(&api.Work{Call: "Film.Step", KeepFiles: true})
	if err != nil {
		t.Fatal(err)
	}
	program := &record.Attachments{Program: []record.Executable{{Arch: "amd64", Content: *upload("program")}}}
	options := &record.TaskOptions{Work: "program", Needs: has[:2], Attached: program}
	const eachRound = 1 // nanosecond; this worker keeps no working copies
	task := &record.Submit{Kind: record.Run, Body: body, Options: options}
	commit(&record.OpenStep{ID: "film", Group: []string{"reel"}, Rounds: rounds, StoreEvery: eachRound, Task: task})
	for round := range rounds {
		c := &record.Complete{Worker: "camera", Incarnation: 1, Status: record.Success}
		c.Files = upload(strings.Repeat(fmt.Sprint(round), 512<<10))
		n.store.FSM.View(func(s *scheduler.State) {
			part := s.Head("reel")
			c.Task, c.Attempt, c.Epoch = part.ID, part.Attempt, part.Epoch
		})
		commit(c)
	}
}

// The received files of a loop give way only when the farm would refuse work. The status names the
// loop.
func TestReceivedFilesGiveWayOnFullDisks(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		var free [3]atomic.Uint64
		for i := range c.cfg {
			free[i].Store(largeDisk)
			c.cfg[i].fileSystem = func(string) (uint64, uint64, error) { return free[i].Load(), largeDisk, nil }
		}
		c.startAll()
		var leader *Node
		eventually(t, "a leader at the newest level", func() bool {
			i := slices.IndexFunc(c.nodes[:], func(n *Node) bool { return n.store.Leads() && n.store.Level() == record.NewestLevel })
			leader = c.nodes[max(i, 0)]
			return i >= 0
		})
		shootFilm(t, leader, 5)
		cl := dial(t, c.nodes[0].API())
		ask := func(q *api.JournalQuery) *api.Reply {
			q.Files = true
			return cl.call(&api.Call{Op: &api.Call_GetStep{GetStep: &api.GetStep{Id: "film", Journal: q}}})
		}
		receipt := &api.ChangeStep{Id: "film", Change: api.ChangeStep_RECEIVE, NextBundle: 3}
		receipt.Journal = ask(&api.JournalQuery{}).GetStep().GetJournal().GetId()
		if r := cl.call(&api.Call{Op: &api.Call_ChangeStep{ChangeStep: receipt}}); r.Error != nil {
			t.Fatal(r.Error)
		}
		free[0].Store(520 << 20)
		free[1].Store(400 << 20)
		time.Sleep(time.Minute) // of fake time
		if page := ask(&api.JournalQuery{}).GetStep().GetJournal(); len(page.GetFiles()) != 5 || page.ReceivedBundles != 3 {
			t.Fatalf("with one full disk and a low one, the journal is %v", page)
		}

		refusesWork := func() (refuses bool) {
			leader.store.FSM.View(func(s *scheduler.State) { refuses = s.Full() != "" })
			return refuses
		}
		free[0].Store(400 << 20)
		var x *api.Step
		eventually(t, "files that give way", func() bool {
			x = ask(&api.JournalQuery{}).GetStep()
			return x.GetJournal().GetGaveWay()
		})
		leader.members.CheckDisks(t.Context())
		if refusesWork() {
			t.Error("the farm refuses work before the nodes could free the space")
		}
		eventually(t, "the refusal of work, because the disks stay full", refusesWork)
		if len(x.Journal.Files) != 2 || x.FilesGaveWayRound != 3 {
			t.Errorf("the loop is %v", x)
		}
		list := cl.call(&api.Call{Op: &api.Call_ListLoops{ListLoops: &api.ListLoops{Finished: true}}}).GetLoops().GetFinished()
		if len(list) != 1 || list[0].FileBytes != 1<<20 {
			t.Errorf("the finished loops are %v", list)
		}
		status := cl.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus()
		namesFilm := func(p *api.Problem) bool { return p.Kind == "disk" && strings.Contains(p.Message, "film (1 MiB)") }
		if !slices.ContainsFunc(status.GetProblems(), namesFilm) {
			t.Errorf("the problems are %v", status.GetProblems())
		}
	})
}
