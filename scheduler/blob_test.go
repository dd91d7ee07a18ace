package scheduler

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func workOptions(kind kinds.Name, a *record.Attachments, needs ...string) *record.TaskOptions {
	needs = append(needs, kinds.Of(string(kind), "").Capability(""))
	slices.Sort(needs)
	return &record.TaskOptions{Work: string(kind), Needs: needs, Attached: a}
}

func programOf(text string) *record.Attachments {
	return &record.Attachments{Program: []record.Executable{{Arch: "amd64", Content: *manifestOf(text)}}}
}

func uploadOf(text string) *record.Upload {
	return &record.Upload{Hash: chunk.HashOf([]byte(text)), Bytes: []byte(text)}
}

var runsEverything = []string{"arch:amd64", "arch:arm64", "grant:network", "grant:read:d", "grant:write:d", "kind:command", "kind:program"}

// fileTraffic creates random commands about programs, commands and their files.
type fileTraffic struct {
	rnd *rand.Rand
	s   *State
}

// value returns one of few values. The state can lack its chunk.
func (g *fileTraffic) value() *chunk.Manifest {
	if g.rnd.IntN(3) == 0 {
		return nil
	}
	return manifestOf(fmt.Sprint("value ", g.rnd.IntN(12)))
}

func (g *fileTraffic) name(prefix string, n int) string { return fmt.Sprint(prefix, g.rnd.IntN(n)) }

func (g *fileTraffic) options() *record.TaskOptions {
	kind, a := kinds.Command, &record.Attachments{Shared: g.value(), Input: g.value()}
	if g.rnd.IntN(3) > 0 {
		kind = kinds.Program
		if m := g.value(); m != nil {
			a.Program = []record.Executable{{Arch: "amd64", Content: *m}}
		}
	}
	if a.Shared != nil && g.rnd.IntN(4) == 0 {
		a.PlainShared = g.value()
	}
	if a.Input != nil && g.rnd.IntN(4) == 0 {
		a.PlainInput = g.value()
	}
	if a.Parts() == 0 {
		a = nil
	}
	o := workOptions(kind, a)
	switch g.rnd.IntN(8) {
	case 0:
		o.Keep = record.MinKeep
	case 1:
		o.Within = 3 * record.Second
	case 2:
		o.After, o.AfterWhen = []string{g.name("t", 30)}, record.AllSucceeded
	}
	return o
}

func (g *fileTraffic) report() record.Command {
	running := g.s.Assigned("w")
	if len(running) == 0 {
		return &record.Tick{}
	}
	t := running[g.rnd.IntN(len(running))]
	if g.rnd.IntN(4) == 0 {
		access := record.CheckpointAccess{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: t.Incarnation, Input: g.rnd.Uint32N(2)}
		return &record.SaveCheckpoint{CheckpointAccess: access, Number: uint64(g.s.Clock), Data: []byte("data"), Files: g.value()}
	}
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: t.Incarnation, Epoch: t.Epoch, Status: record.Success, InputsDone: 1}
	if t.FoldOf == "" {
		c.Files = g.value()
	}
	switch g.rnd.IntN(10) {
	case 0:
		c.Attempt++
	case 1, 2:
		c.Status, c.InputsDone = record.Failure, 0
	case 3:
		c.Status, c.InputsDone = record.Failure, 0
		c.Parts = []record.Part{{ID: t.ID, Body: nil, Span: record.Span{First: 0, Count: 1}}, {ID: g.name(t.Job+".", 1000), Body: nil, Span: record.Span{First: 1, Count: 1}}}
	case 4:
		c.Submits = []*record.Submit{{ID: g.name("child", 1000), Kind: record.Run, Job: []string{"", t.Job}[g.rnd.IntN(2)],
			Options: workOptions(kinds.Program, &record.Attachments{Input: manifestOf("value 0")})}}
	}
	if c.Files != nil && c.Attempt%2 == 1 {
		c.DefaultSpace = 20
	}
	return c
}

// retryJob returns the next step of the retry of a job.
func (g *fileTraffic) retryJob(j *record.Job) record.Command {
	c := &record.Replace{Job: j.ID, Round: j.Round + 1, Last: true}
	if j.Cancelled {
		return c
	}
	for _, u := range g.s.Unfinished(j.ID, 0, 1) {
		c.Task = u.Task
		if u.Order <= j.RetryUpTo {
			c.Round = j.Round
		}
		if g.rnd.IntN(2) == 0 {
			c.Items = []record.Replacement{{ID: g.name(j.ID+"/r", 100_000)}}
		}
	}
	return c
}

func (g *fileTraffic) command() record.Command {
	task, job, schedule := g.name("t", 30), g.name("j", 6), g.name("s", 2)
	j := g.s.Job(job)
	switch n := g.rnd.IntN(60); {
	case n < 12:
		return uploadOf(fmt.Sprint("value ", g.rnd.IntN(12)))
	case n < 17:
		return &record.Submit{ID: task, Kind: record.Run, Retries: 1, Options: g.options()}
	case n < 24:
		c := &record.Submit{ID: task, Kind: record.Run, Job: job, Inputs: 1, Options: g.options()}
		if n < 20 { // few fingerprints, so that they meet
			c.Options = workOptions(kinds.Program, nil)
			c.Options.Fingerprint = &record.WorkFingerprint{KeepsFiles: n == 17, Reuse: true}
		}
		return c
	case n < 40:
		return g.report()
	case n < 42:
		return &record.Cancel{ID: task}
	case n < 44:
		return &record.Retry{ID: task}
	case n < 47:
		return &record.RemoveTask{ID: task}
	case n < 50:
		a := programOf(g.name("value ", 12))
		a.Shared = g.value()
		return &record.OpenJob{ID: job, Work: string(kinds.Program), Attached: a, Fold: []string{"", "sum"}[g.rnd.IntN(2)]}
	case n < 52 && j != nil:
		return &record.SealJob{ID: job, Total: j.Total - j.Spawned}
	case n < 53:
		return &record.CancelJob{ID: job}
	case n < 57 && j != nil:
		return g.retryJob(j)
	case n < 58:
		return &record.PutSchedule{Name: schedule, CatchUp: record.CatchUpNone, Next: 1, Replace: true, Task: &record.Submit{Kind: record.Run, Options: g.options()}}
	}
	return &record.ChangeSchedule{Name: schedule, Change: []record.ScheduleChange{record.Remove, record.RunNow}[g.rnd.IntN(2)], ID: g.name("", 1000)}
}

// checkFiles compares all counts with the records that refer to files, and checks that each live
// task can run.
func checkFiles(s *State) error {
	if err := s.CheckRecords(func() error { return nil }); err != nil {
		return err
	}
	held := s.liveHolds()
	for _, t := range s.Finished("", "", record.MaxFinished) {
		held.addTask(t)
		if t.State == record.Succeeded && t.HoldsAttachments() {
			return fmt.Errorf("task %s has succeeded, and holds its attachments", t.ID)
		}
	}
	s.rec.Scan(retention.CachedPrefix, "", func(_ string, b []byte) bool {
		held.addTask(record.MustDecodeTask(b))
		return true
	})
	for _, j := range s.Jobs("", record.MaxJobs) {
		held.addJob(j)
	}
	for _, t := range s.Live("", "", record.MaxLive) {
		for _, m := range s.AttachmentsOf(t).Manifests() {
			if held[blobs.HoldKey(blobs.ValueID(m))].references == 0 {
				return fmt.Errorf("nothing holds an attachment of task %s", t.ID)
			}
		}
	}
	spares, _ := s.blobs.Files.Spares()
	for _, x := range spares {
		held.add(x)
		if held[blobs.HoldKey(blobs.ValueID(x))].references > 1 {
			return fmt.Errorf("a spare is in use")
		}
	}
	want, got := map[chunk.Hash]uint64{}, map[chunk.Hash]uint64{}
	for _, h := range held {
		want[h.manifest.Chunks[0]]++
	}
	s.rec.Scan("c/", "", func(key string, _ []byte) bool {
		if h := chunk.Hash([]byte(key[2:])); s.blobs.Chunks.Lease(h) == nil {
			n, _ := s.blobs.Chunks.Count(h)
			got[h] = n.Refs
		}
		return true
	})
	if !maps.Equal(want, got) {
		return fmt.Errorf("the chunks have the references %v instead of %v", slices.Collect(maps.Values(got)), slices.Collect(maps.Values(want)))
	}
	return nil
}

// endEverything ends all work, and waits until nothing is kept.
func endEverything(s *State) {
	s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1})
	for _, x := range s.Schedules() {
		s.Step(&record.ChangeSchedule{Name: x.Name, Change: record.Remove})
	}
	for _, j := range s.OpenJobs() {
		s.Step(&record.CancelJob{ID: j.ID})
	}
	for _, t := range s.Live("", "", record.MaxLive) {
		s.Step(&record.Cancel{ID: t.ID})
	}
	for _, t := range s.Finished("", "", record.MaxLive) {
		if s.retention.IsKeptFailure(t, s.Level) {
			s.Step(&record.RemoveTask{ID: t.ID})
		}
	}
	for at := s.NextDeadline(); at != 0; at = s.NextDeadline() {
		s.Advance(at)
	}
	s.Step(&record.FreeFiles{Bytes: record.MaxFileBytes}) // only full disks end the cache of results
}

// The references to files are exact after each command, a replica that restarts computes the same,
// and nothing remains in the end.
func TestFilesAreReleased(t *testing.T) {
	tier.Gate(t)
	accepted := map[string]int{}
	for seed := range seeds.Range(3, 12) {
		start := newSecuredState(t)
		start.want(record.OK, "", &record.RaiseLevel{Level: record.NewestLevel})
		start.want(record.OK, "", &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 3, Has: runsEverything})
		s, twin := start.state, mustLoad(start.state.settled())
		g := &fileTraffic{rand.New(rand.NewPCG(seed, 27)), s}
		for step := range 800 {
			now := s.Clock + g.rnd.Int64N(record.Second)
			if g.rnd.IntN(80) == 0 {
				now += record.Retention / 2
			}
			s.Advance(now)
			twin.Advance(now)
			c := g.command()
			decoded, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
			if err != nil {
				t.Fatalf("%T: %v", c, err)
			}
			r := s.Step(c)
			if other := twin.Step(decoded); r != other || !reflect.DeepEqual(s.settled(), twin.settled()) || s.NextDeadline() != twin.NextDeadline() {
				t.Fatalf("seed %d, step %d: replicas differ after %T: %v, %v", seed, step, c, r, other)
			}
			if err := checkFiles(s); err != nil {
				t.Fatalf("seed %d, step %d: after %T %+v: %v", seed, step, c, c, err)
			}
			accepted[fmt.Sprintf("%T %v", c, r.Code)]++
			if step%20 == 0 {
				if err := checkUsers(s); err != nil {
					t.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
			}
			if step%7 == 0 {
				twin = mustLoad(twin.settled())
			}
			s.Effects()
		}
		if seed%2 == 0 { // as "farm restore" does
			err := s.RestoreFarm(&record.FarmRestore{Cluster: "new", Now: s.Today() + record.Second, FailRunning: true, Member: record.Member{Node: "n2"},
				Skip: func(_ *record.Schedule, after int64) (int64, uint64, error) { return after + record.Second, 1, nil }})
			if err := errors.Join(err, checkFiles(s)); err != nil {
				t.Fatalf("seed %d: restored: %v", seed, err)
			}
		}
		endEverything(s)
		for key := range s.settled() {
			if key == blobs.FileBytesKey || slices.Contains([]string{blobs.HoldPrefix, blobs.SparePrefix, active.ReusablePrefix, "p/", "c/"}, key[:min(2, len(key))]) {
				t.Fatalf("seed %d: the record %q remains", seed, key)
			}
		}
	}
	for _, want := range []string{"Submit ok", "Submit missing", "Submit duplicate", "Complete ok", "Complete missing", "Complete stale", "Retry ok",
		"RemoveTask ok", "Replace ok", "SealJob ok", "CancelJob ok", "PutSchedule ok", "ChangeSchedule ok", "SaveCheckpoint ok"} {
		if HasUsualSeed() && accepted["*record."+want] < seeds.Count(2, 5) {
			t.Errorf("%s has occurred %d times", want, accepted["*record."+want])
		}
	}
}

func TestPlainTwinsNeedTheirLevel(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.PlainBundles - 1})
	s.want(record.OK, "", uploadOf("bundle"))
	s.want(record.OK, "", uploadOf("twin"))
	a := &record.Attachments{Shared: manifestOf("bundle"), PlainShared: manifestOf("twin")}
	commands := []record.Command{&record.Submit{ID: "t", Kind: record.Run, Options: workOptions(kinds.Command, a)}, &record.OpenJob{ID: "j", Work: string(kinds.Command), Attached: a}}
	for _, c := range commands {
		s.want(record.Invalid, "", c)
	}
	s.want(record.OK, "", &record.RaiseLevel{Level: since.PlainBundles})
	for _, c := range commands {
		s.want(record.OK, "", c)
	}
}

func TestCheckRecordsFindsWrongFiles(t *testing.T) {
	s := mustLoad(plainRecords{})
	for _, c := range []record.Command{&record.RaiseLevel{Level: record.NewestLevel}, uploadOf("exe"), &record.Submit{ID: "a", Kind: record.Run, Options: workOptions(kinds.Program, programOf("exe"))}} {
		s.Step(c)
	}
	hold := blobs.HoldKey(blobs.ValueID(manifestOf("exe")))
	for name, damage := range map[string]func(plainRecords){
		"chunk": func(r plainRecords) { delete(r, blobs.ChunkKey(chunk.HashOf([]byte("exe")))) },
		"hold":  func(r plainRecords) { delete(r, hold) },
		"count": func(r plainRecords) { r[hold] = []byte{record.RecordVersion, 2} },
		"bytes": func(r plainRecords) { r[blobs.FileBytesKey] = []byte{record.RecordVersion, 2} },
		"task":  func(r plainRecords) { delete(r, "q/a") },
	} {
		records := s.settled()
		damage(records)
		if mustLoad(records).CheckRecords(func() error { return nil }) == nil {
			t.Errorf("a wrong %s is not found", name)
		}
	}
}

// gibibyte uploads the chunks of the nth value of 1 GiB.
func gibibyte(s *State, n int) *chunk.Manifest {
	first, last := bytes.Repeat([]byte{1}, chunk.MaxBytes), fmt.Appendf(bytes.Repeat([]byte{1}, chunk.MaxBytes-8), "%8d", n)
	m := &chunk.Manifest{Size: 1 << 30, Chunks: slices.Repeat([]chunk.Hash{chunk.HashOf(first)}, 1<<30/chunk.MaxBytes-1)}
	m.Chunks = append(m.Chunks, chunk.HashOf(last))
	s.Step(&record.Upload{Hash: m.Chunks[0], Bytes: first})
	s.Step(&record.Upload{Hash: chunk.HashOf(last), Bytes: last})
	return m
}

// Output files stay up to their own limit. Beyond it a task fails with the remedy, and the remedy
// works.
func TestLimitOfFiles(t *testing.T) {
	tier.Gate(t)
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: record.NewestLevel})
	s.want(record.OK, "", &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything})
	run := func(n int) *record.Task {
		id := fmt.Sprint("t", n)
		s.state.Step(&record.Submit{ID: id, Kind: record.Run, Options: workOptions(kinds.Command, nil)})
		s.state.Step(&record.Retry{ID: id})
		s.state.Step(&record.Complete{Task: id, Attempt: s.state.Task(id).Attempt, Worker: "w", Incarnation: 1, Status: record.Success, Files: gibibyte(s.state, n)})
		return s.state.Task(id)
	}
	const most = record.MaxFileBytes >> 30
	for n := range most {
		run(n)
	}
	if first := s.state.Task("t0"); first == nil || first.OutputFiles() == nil || s.state.FileSpace().Room() != 0 {
		t.Fatalf("the first task is %+v, and the room %d", first, s.state.FileSpace().Room())
	}
	if code, why := run(most).Refusal(); code != record.Limit || !strings.HasSuffix(why, "granted folder") {
		t.Errorf("beyond the limit: %v: %s", code, why)
	}
	shared := func(n int) record.Command {
		return &record.Submit{ID: "shared", Kind: record.Run, Delay: record.Second, Options: workOptions(kinds.Command, &record.Attachments{Shared: gibibyte(s.state, n)})}
	}
	s.want(record.Limit, "", shared(most))
	s.want(record.OK, "", shared(1)) // the farm has this value already
	s.want(record.OK, "", &record.RemoveTask{ID: "t0"})
	if got := run(most); got.State != record.Succeeded {
		t.Errorf("after the removal: %s, %q", got.State, got.Causes)
	}
}

func TestLimitsOfSpares(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	use := func(a *record.Attachments) {
		s.Advance(s.Clock + 1)
		for _, c := range []record.Command{&record.Submit{ID: "a", Kind: record.Run, Options: workOptions(kinds.Program, a)}, &record.Cancel{ID: "a"}, &record.RemoveTask{ID: "a"}} {
			if r := s.Step(c); r.Code != record.OK {
				t.Fatalf("%T: %v", c, r)
			}
		}
	}
	kept := func(m *chunk.Manifest) bool { return !s.Needed(m.Chunks[len(m.Chunks)-1]) }
	for n := range record.MaxSpares + 1 {
		s.Step(uploadOf(fmt.Sprint(n)))
		use(programOf(fmt.Sprint(n)))
	}
	if kept(manifestOf("0")) || !kept(manifestOf("1")) {
		t.Error("the number of spares is not limited, or the wrong one was removed")
	}
	var large [3]*chunk.Manifest
	for n := range large {
		large[n] = gibibyte(s, n)
		use(&record.Attachments{Program: []record.Executable{{Arch: "amd64", Content: *large[n]}}})
	}
	if kept(large[0]) || !kept(large[1]) {
		t.Error("the size of the spares is not limited, or the wrong one was removed")
	}
	s.Step(&record.SetFull{Reason: "no space"})
	s.Advance(s.Clock)
	if kept(large[2]) {
		t.Error("a spare remains on full disks")
	}
}

// Full disks leave space for small output files, and for the results of cells.
func TestFullDisksLimitOutputFiles(t *testing.T) {
	s := newSecuredState(t)
	for _, c := range []record.Command{&record.RaiseLevel{Level: record.NewestLevel}, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything}, &record.WorkerUp{Worker: "cells", Incarnation: 1, Slots: 1},
		&record.Submit{ID: "a", Kind: record.Run, Options: workOptions(kinds.Command, nil)}, &record.Submit{ID: "b", Kind: record.Run}, &record.SetFull{Reason: "no space"}} {
		s.want(record.OK, "", c)
	}
	send := func(owner string, n int) record.Code {
		return s.state.Step(&record.Upload{Owner: owner, Hash: chunk.Hash{byte(n)}, Bytes: make([]byte, chunk.MaxBytes)}).Code
	}
	const fit = blobs.MaxUploadBytesWhenFull / chunk.MaxBytes
	for n := range fit {
		if code := send("w", n); code != record.OK {
			t.Fatalf("chunk %d: %v", n, code)
		}
	}
	if files, client, result := send("w", fit), send("client", fit), send("cells", fit); files != record.Limit || client != record.Limit || result != record.OK {
		t.Errorf("further output files: %v; a client: %v; a result: %v", files, client, result)
	}
}

// Workers send output files in turn, which together exceed the limit of unused chunks. All of them
// finish.
func TestUploadsDoNotWaitForEachOther(t *testing.T) {
	const workers, chunks = 5, 8
	s := mustLoad(plainRecords{})
	s.blobs.Chunks.AddLease(&blobs.Lease{Owner: "others", Until: record.UploadLease, Size: blobs.MaxLargeUploadBytes - 2*chunks*chunk.MaxBytes})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.Step(uploadOf("exe"))
	for i := range workers {
		s.Step(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: 1, Has: runsEverything})
	}
	for i := range workers {
		s.Step(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Options: workOptions(kinds.Program, programOf("exe"))})
	}
	sent, content := map[string]chunk.Manifest{}, make([]byte, chunk.MaxBytes)
	for progress := true; progress; {
		progress = false
		for _, x := range s.Live("", "", workers) {
			m := sent[x.ID]
			h := chunk.HashOf(fmt.Append(nil, x.ID, " ", m.Size))
			if s.Step(&record.Upload{Owner: x.Worker, Hash: h, Bytes: content}).Code == record.OK {
				m, progress = chunk.Manifest{Size: m.Size + chunk.MaxBytes, Chunks: append(m.Chunks, h)}, true
			}
			sent[x.ID] = m
			if len(m.Chunks) == chunks {
				s.Step(&record.Complete{Task: x.ID, Attempt: 1, Worker: x.Worker, Incarnation: 1, Status: record.Success, Files: &m})
			}
		}
	}
	if s.Counts().Succeeded != workers {
		t.Errorf("%d tasks have succeeded", s.Counts().Succeeded)
	}
}

// The upload of a cancelled task does not block the next one of its worker.
func TestAbandonedUploadsMakeRoom(t *testing.T) {
	for level, want := range map[uint64]record.Code{since.StatedKinds - 1: record.Limit, since.StatedKinds: record.OK} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: level})
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		recent, next := uploadOf("recent"), &record.Upload{Owner: "w", Bytes: make([]byte, chunk.MaxBytes)}
		recent.Owner = "w"
		s.Step(recent)
		s.blobs.Chunks.AddLease(&blobs.Lease{Hash: chunk.Hash{1}, Owner: "w", Until: record.Second, Size: blobs.MaxUploaderBytes - 100})
		if r := s.Step(next); r.Code != want || s.Needed(recent.Hash) {
			t.Errorf("level %d: %v; the recent chunk is lost: %v", level, r, s.Needed(recent.Hash))
		}
	}
}

func TestAllowances(t *testing.T) {
	s := newSecuredState(t)
	grant := func(name string, role record.Role, allow ...string) record.Grant {
		return record.Grant{Name: name, Key: testKey(name), Role: role, Namespaces: allNames, Queues: allNames, Handlers: allNames, Allow: allow}
	}
	s.want(record.Invalid, s.admin, &record.CreateToken{Grant: grant("early", record.RoleRun, "program")})
	s.want(record.OK, "", &record.RaiseLevel{Level: since.StatedKinds})
	for _, g := range []record.Grant{grant("a", record.RoleRead, "program"), grant("a", record.RoleWorker, "program"), grant("a", record.RoleRun, "cell"), grant("a", record.RoleRun, "program", "command")} {
		s.want(record.Invalid, s.admin, &record.CreateToken{Grant: g})
	}
	s.want(record.OK, "", uploadOf("exe"))
	program, command := workOptions(kinds.Program, programOf("exe")), workOptions(kinds.Command, nil)
	limited := s.create(record.Grant{Name: "limited", Role: record.RoleAdmin, Handlers: []string{"h"}, Queues: []string{record.DefaultQueue}, Allow: []string{"command"}}, 0)
	plain, programs := s.create(grant("plain", record.RoleRun), 0), s.create(grant("programs", record.RoleRun, "program"), 0)
	for token, want := range map[string][2]record.Code{s.admin: {record.OK, record.OK}, plain: {record.Denied, record.Denied}, programs: {record.OK, record.Denied}, limited: {record.Denied, record.OK}} {
		for i, o := range []*record.TaskOptions{program, command} {
			name := fmt.Sprint(token, i)
			s.want(want[i], token, &record.Submit{ID: name, Kind: record.Run, Options: o})
			s.want(want[i], token, &record.OpenJob{ID: name, Work: o.Work, Attached: o.Attached})
			s.want(want[i], token, &record.PutSchedule{Name: name, CatchUp: record.CatchUpNone, Next: record.Second, Task: &record.Submit{Kind: record.Run, Options: o}})
		}
	}
	s.want(record.Denied, limited, &record.Submit{ID: "x", Kind: record.Run, Options: &record.TaskOptions{Work: command.Work, Needs: command.Needs, Queue: "other"}})
	s.want(record.Denied, limited, &record.Submit{ID: "x", Kind: record.Run, Options: &record.TaskOptions{Needs: command.Needs}}) // a cell
	for _, token := range []string{limited, programs} {
		s.want(record.Denied, token, &record.CreateToken{Grant: grant("more", record.RoleRun, "command", "program")})
	}
	s.want(record.OK, programs, &record.ChangeSchedule{Name: programs + "0", Change: record.RunNow, ID: "1"})
	s.want(record.Conflict, s.admin, &record.ChangeSchedule{Name: programs + "0", Change: record.HandOver, ID: plain})
	if !slices.ContainsFunc(s.state.AuditEvents(0, 100), func(e access.AuditEvent) bool { return e.Object == programs && e.Detail == "role run, allows programs" }) {
		t.Error("the audit log lacks the allowance")
	}

	// Announcing a kind gives a worker no task that its token keeps from it.
	s.want(record.OK, s.create(record.Grant{Name: "calls", Role: record.RoleWork, Queues: allNames, Handlers: allNames}, 0),
		&record.WorkerUp{Worker: "hosted", Incarnation: 1, Slots: 9, Has: []string{"arch:amd64", "handler:h", "kind:command", "kind:program"}})
	s.want(record.OK, s.create(record.Grant{Name: "some", Role: record.RoleWorker, Queues: allNames, Namespaces: []string{"n"}}, 0),
		&record.WorkerUp{Worker: "machine", Incarnation: 1, Slots: 9, Has: runsEverything})
	s.want(record.Invalid, s.admin, &record.Submit{ID: "x", Kind: record.Run, Options: workOptions(kinds.Command, nil, "handler:h")})
	if n := s.state.Counts().Running; n > 0 {
		t.Errorf("%d tasks run on the workers of other tokens", n)
	}
}

// The tasks here belong to an administrator, so only the rules for reports can refuse their
// submissions.
func TestWhoSubmitsPrograms(t *testing.T) {
	s := newSecuredState(t)
	for _, c := range []record.Command{&record.RaiseLevel{Level: since.StatedKinds}, uploadOf("exe"), uploadOf("other"), &record.OpenJob{ID: "j", Work: "program", Attached: programOf("exe")},
		&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything}, &record.WorkerUp{Worker: "h", Incarnation: 1, Slots: 1, Has: []string{"handler:h"}}} {
		s.want(record.OK, "", c)
	}
	work := func(name string, allow ...string) string {
		return s.create(record.Grant{Name: name, Role: record.RoleWork, Queues: allNames, Handlers: allNames, Allow: allow}, 0)
	}
	plain, allowed := work("plain"), work("allowed", "command")
	program, command, handler := workOptions(kinds.Program, programOf("exe"), "grant:write:d"), workOptions(kinds.Command, nil), &record.TaskOptions{Needs: []string{"handler:h"}}
	itself := workOptions(kinds.Program, nil)
	for i, c := range []struct {
		parent, child       *record.TaskOptions
		parentJob, reporter string
		want                record.Code
	}{
		{parent: program, child: itself},
		{parent: itself, parentJob: "j", child: itself},
		{parent: program, child: workOptions(kinds.Program, programOf("exe"), "grant:read:d")},
		{parent: program, child: workOptions(kinds.Program, nil, "grant:network"), want: record.Denied},
		{parent: program, child: workOptions(kinds.Program, programOf("other")), want: record.Denied},
		{parent: program, child: workOptions(kinds.Program, &record.Attachments{Input: manifestOf("gone")}), want: record.Conflict},
		{parent: program, child: command, want: record.Denied},
		{parent: command, child: command, want: record.Denied},
		{parent: nil, child: program, want: record.Denied},
		{parent: handler, reporter: plain, child: command, want: record.Denied},
		{parent: handler, reporter: allowed, child: program, want: record.Denied},
		{parent: handler, reporter: allowed, child: command},
	} {
		id := fmt.Sprint("t", i)
		s.want(record.OK, s.admin, &record.Submit{ID: id, Kind: record.Run, Job: c.parentJob, Options: c.parent})
		s.want(record.OK, c.reporter, &record.Complete{Task: id, Attempt: 1, Worker: s.state.Task(id).Worker, Incarnation: 1, Status: record.Success,
			Submits: []*record.Submit{{ID: id + "/1", Kind: record.Run, Delay: record.MaxDelay, Options: c.child}}})
		code, why := s.state.Task(id).Refusal()
		child := s.state.Task(id + "/1")
		if code != c.want || (child == nil) != (c.want != 0) {
			t.Errorf("case %d: %v: %s", i, code, why)
		} else if child != nil && child.Options.Work == "program" && !record.SameAttachments(child.Options.Attached, programOf("exe")) {
			t.Errorf("case %d: the child has %+v", i, child.Options.Attached)
		}
	}
}

// The chunks of a large message can disappear before the report of its sender arrives. The worker
// then sends them again.
func TestArgumentsOfMessages(t *testing.T) {
	s := newSecuredState(t)
	message := &record.Submit{ID: "m", Namespace: "to", Kind: record.Run, Options: &record.TaskOptions{Attached: &record.Attachments{Input: manifestOf("weights")}}}
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LargeMessages - 1})
	s.want(record.Invalid, "", message)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LargeMessages})
	s.want(record.OK, "", &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	s.want(record.OK, "", &record.Submit{ID: "sender", Kind: record.Run})
	success := func(id string, submits ...*record.Submit) *record.Complete {
		return &record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Epoch: s.state.Task(id).Epoch, Status: record.Success, Submits: submits}
	}
	s.want(record.Missing, "", success("sender", message))
	s.want(record.OK, "", uploadOf("weights"))
	s.want(record.OK, "", success("sender", message))
	if !mustLoad(s.state.settled()).Task("m").HoldsAttachments() {
		t.Error("the waiting message does not hold its arguments")
	}
	s.want(record.OK, "", success("m"))
	if err := checkFiles(s.state); err != nil || s.state.Task("m").HoldsAttachments() {
		t.Errorf("the delivered message still holds its arguments, or: %v", err)
	}
}
