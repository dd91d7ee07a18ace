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
)

func workOptions(kind kinds.Name, a *Attachments, needs ...string) *TaskOptions {
	needs = append(needs, kinds.Of(string(kind), "").Capability(""))
	slices.Sort(needs)
	return &TaskOptions{Work: string(kind), Needs: needs, Attached: a}
}

func programOf(text string) *Attachments {
	return &Attachments{Program: []Executable{{"amd64", *manifestOf(text)}}}
}

func uploadOf(text string) *Upload {
	return &Upload{Hash: chunk.HashOf([]byte(text)), Bytes: []byte(text)}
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

func (g *fileTraffic) options() *TaskOptions {
	kind, a := kinds.Command, &Attachments{Shared: g.value(), Input: g.value()}
	if g.rnd.IntN(3) > 0 {
		kind = kinds.Program
		if m := g.value(); m != nil {
			a.Program = []Executable{{"amd64", *m}}
		}
	}
	if a.Shared != nil && g.rnd.IntN(4) == 0 {
		a.PlainShared = g.value()
	}
	if a.Input != nil && g.rnd.IntN(4) == 0 {
		a.PlainInput = g.value()
	}
	if a.parts() == 0 {
		a = nil
	}
	o := workOptions(kind, a)
	switch g.rnd.IntN(8) {
	case 0:
		o.Keep = MinKeep
	case 1:
		o.Within = 3 * second
	case 2:
		o.After, o.AfterWhen = []string{g.name("t", 30)}, AllSucceeded
	}
	return o
}

func (g *fileTraffic) report() Command {
	running := g.s.Assigned("w")
	if len(running) == 0 {
		return &Tick{}
	}
	t := running[g.rnd.IntN(len(running))]
	if g.rnd.IntN(4) == 0 {
		access := CheckpointAccess{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: t.Incarnation, Input: g.rnd.Uint32N(2)}
		return &SaveCheckpoint{CheckpointAccess: access, Number: uint64(g.s.Clock), Data: []byte("data"), Files: g.value()}
	}
	c := &Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: t.Incarnation, Epoch: t.Epoch, Status: Success, InputsDone: 1}
	if t.FoldOf == "" {
		c.Files = g.value()
	}
	switch g.rnd.IntN(10) {
	case 0:
		c.Attempt++
	case 1, 2:
		c.Status, c.InputsDone = Failure, 0
	case 3:
		c.Status, c.InputsDone = Failure, 0
		c.Parts = []Part{{t.ID, nil, Span{0, 1}}, {g.name(t.Job+".", 1000), nil, Span{1, 1}}}
	case 4:
		c.Submits = []*Submit{{ID: g.name("child", 1000), Kind: Run, Job: []string{"", t.Job}[g.rnd.IntN(2)],
			Options: workOptions(kinds.Program, &Attachments{Input: manifestOf("value 0")})}}
	}
	if c.Files != nil && c.Attempt%2 == 1 {
		c.DefaultSpace = 20
	}
	return c
}

// retryJob returns the next step of the retry of a job.
func (g *fileTraffic) retryJob(j *Job) Command {
	c := &Replace{Job: j.ID, Round: j.Round + 1, Last: true}
	if j.Cancelled {
		return c
	}
	for _, u := range g.s.Unfinished(j.ID, 0, 1) {
		c.Task = u.Task
		if u.Order <= j.Mark {
			c.Round = j.Round
		}
		if g.rnd.IntN(2) == 0 {
			c.Items = []Replacement{{ID: g.name(j.ID+"/r", 100_000)}}
		}
	}
	return c
}

func (g *fileTraffic) command() Command {
	task, job, schedule := g.name("t", 30), g.name("j", 6), g.name("s", 2)
	j := g.s.Job(job)
	switch n := g.rnd.IntN(60); {
	case n < 12:
		return uploadOf(fmt.Sprint("value ", g.rnd.IntN(12)))
	case n < 17:
		return &Submit{ID: task, Kind: Run, Retries: 1, Options: g.options()}
	case n < 24:
		c := &Submit{ID: task, Kind: Run, Job: job, Inputs: 1, Options: g.options()}
		if n < 20 { // few fingerprints, so that they meet
			c.Options = workOptions(kinds.Program, nil)
			c.Options.Fingerprint = &WorkFingerprint{KeepsFiles: n == 17, Reuse: true}
		}
		return c
	case n < 40:
		return g.report()
	case n < 42:
		return &Cancel{task}
	case n < 44:
		return &Retry{ID: task}
	case n < 47:
		return &RemoveTask{task}
	case n < 50:
		a := programOf(g.name("value ", 12))
		a.Shared = g.value()
		return &OpenJob{ID: job, Work: string(kinds.Program), Attached: a, Fold: []string{"", "sum"}[g.rnd.IntN(2)]}
	case n < 52 && j != nil:
		return &SealJob{ID: job, Total: j.Total - j.Spawned}
	case n < 53:
		return &CancelJob{job}
	case n < 57 && j != nil:
		return g.retryJob(j)
	case n < 58:
		return &PutSchedule{Name: schedule, CatchUp: CatchUpNone, Next: 1, Replace: true, Task: &Submit{Kind: Run, Options: g.options()}}
	}
	return &ChangeSchedule{Name: schedule, Change: []ScheduleChange{Remove, RunNow}[g.rnd.IntN(2)], ID: g.name("", 1000)}
}

// checkFiles compares all counts with the records that refer to files, and checks that each live task can run.
func checkFiles(s *State) error {
	if err := s.CheckRecords(func() error { return nil }); err != nil {
		return err
	}
	held := s.liveHolds()
	for _, t := range s.Finished("", "", MaxFinished) {
		held.addTask(t)
		if t.State == Succeeded && t.holds() {
			return fmt.Errorf("task %s has succeeded, and holds its attachments", t.ID)
		}
	}
	for _, j := range s.Jobs("", MaxJobs) {
		held.addJob(j)
	}
	for _, t := range s.Live("", "", MaxLive) {
		for _, m := range s.AttachmentsOf(t).Manifests() {
			if held[holdKey(valueID(m))].references == 0 {
				return fmt.Errorf("nothing holds an attachment of task %s", t.ID)
			}
		}
	}
	for _, x := range s.blobs.files.spares {
		held.add(&x.manifest)
		if held[holdKey(x.id)].references > 1 {
			return fmt.Errorf("a spare is in use")
		}
	}
	want, got := map[chunk.Hash]uint64{}, map[chunk.Hash]uint64{}
	for _, h := range held {
		want[h.manifest.Chunks[0]]++
	}
	s.rec.Scan("c/", "", func(key string, _ []byte) bool {
		if h := chunk.Hash([]byte(key[2:])); s.blobs.chunks.leases[h] == nil {
			n, _ := s.blobs.chunks.count(h)
			got[h] = n.refs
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
	s.Step(&WorkerLost{Worker: "w", Incarnation: 1})
	for _, x := range s.Schedules() {
		s.Step(&ChangeSchedule{Name: x.Name, Change: Remove})
	}
	for _, j := range s.OpenJobs() {
		s.Step(&CancelJob{j.ID})
	}
	for _, t := range s.Live("", "", MaxLive) {
		s.Step(&Cancel{t.ID})
	}
	for _, t := range s.Finished("", "", MaxLive) {
		if s.retention.lasts(t, s.Level) {
			s.Step(&RemoveTask{ID: t.ID})
		}
	}
	for at := s.NextDeadline(); at != 0; at = s.NextDeadline() {
		s.Advance(at)
	}
}

// The references to files are exact after each command, a replica that restarts computes the same, and
// nothing remains in the end.
func TestFilesAreReleased(t *testing.T) {
	tier.Gate(t)
	accepted := map[string]int{}
	for seed := range seeds.Range(3, 12) {
		start := newSecuredState(t)
		start.want(OK, "", &RaiseLevel{NewestLevel})
		start.want(OK, "", &WorkerUp{Worker: "w", Incarnation: 1, Slots: 3, Has: runsEverything})
		s, twin := start.state, mustLoad(start.state.settled())
		g := &fileTraffic{rand.New(rand.NewPCG(seed, 27)), s}
		for step := range 800 {
			now := s.Clock + g.rnd.Int64N(second)
			if g.rnd.IntN(80) == 0 {
				now += Retention / 2
			}
			s.Advance(now)
			twin.Advance(now)
			c := g.command()
			decoded, err := DecodeCommand(wire.NewReader(c.AppendTo(nil)))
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
			err := s.Refound(&Refounding{Cluster: "new", Now: s.Today() + second, FailRunning: true, Member: Member{Node: "n2"},
				Skip: func(_ *Schedule, after int64) (int64, uint64, error) { return after + second, 1, nil }})
			if err := errors.Join(err, checkFiles(s)); err != nil {
				t.Fatalf("seed %d: restored: %v", seed, err)
			}
		}
		endEverything(s)
		for key := range s.settled() {
			if key == fileBytesKey || slices.Contains([]string{holdPrefix, sparePrefix, reusablePrefix, "p/", "c/"}, key[:min(2, len(key))]) {
				t.Fatalf("seed %d: the record %q remains", seed, key)
			}
		}
	}
	for _, want := range []string{"Submit ok", "Submit missing", "Submit duplicate", "Complete ok", "Complete missing", "Complete stale", "Retry ok",
		"RemoveTask ok", "Replace ok", "SealJob ok", "CancelJob ok", "PutSchedule ok", "ChangeSchedule ok", "SaveCheckpoint ok"} {
		if HasUsualSeed() && accepted["*scheduler."+want] < seeds.Count(2, 5) {
			t.Errorf("%s has occurred %d times", want, accepted["*scheduler."+want])
		}
	}
}

func TestPlainTwinsNeedTheirLevel(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{PlainBundles - 1})
	s.want(OK, "", uploadOf("bundle"))
	s.want(OK, "", uploadOf("twin"))
	a := &Attachments{Shared: manifestOf("bundle"), PlainShared: manifestOf("twin")}
	commands := []Command{&Submit{ID: "t", Kind: Run, Options: workOptions(kinds.Command, a)}, &OpenJob{ID: "j", Work: string(kinds.Command), Attached: a}}
	for _, c := range commands {
		s.want(Invalid, "", c)
	}
	s.want(OK, "", &RaiseLevel{PlainBundles})
	for _, c := range commands {
		s.want(OK, "", c)
	}
}

func TestCheckRecordsFindsWrongFiles(t *testing.T) {
	s := mustLoad(plainRecords{})
	for _, c := range []Command{&RaiseLevel{NewestLevel}, uploadOf("exe"), &Submit{ID: "a", Kind: Run, Options: workOptions(kinds.Program, programOf("exe"))}} {
		s.Step(c)
	}
	hold := holdKey(valueID(manifestOf("exe")))
	for name, damage := range map[string]func(plainRecords){
		"chunk": func(r plainRecords) { delete(r, chunkKey(chunk.HashOf([]byte("exe")))) },
		"hold":  func(r plainRecords) { delete(r, hold) },
		"count": func(r plainRecords) { r[hold] = []byte{recordVersion, 2} },
		"bytes": func(r plainRecords) { r[fileBytesKey] = []byte{recordVersion, 2} },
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
	s.Step(&Upload{Hash: m.Chunks[0], Bytes: first})
	s.Step(&Upload{Hash: chunk.HashOf(last), Bytes: last})
	return m
}

// Output files stay up to their own limit. Beyond it a task fails with the remedy, and the remedy works.
func TestLimitOfFiles(t *testing.T) {
	tier.Gate(t)
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{NewestLevel})
	s.want(OK, "", &WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything})
	run := func(n int) *TaskRecord {
		id := fmt.Sprint("t", n)
		s.state.Step(&Submit{ID: id, Kind: Run, Options: workOptions(kinds.Command, nil)})
		s.state.Step(&Retry{ID: id})
		s.state.Step(&Complete{Task: id, Attempt: s.state.Task(id).Attempt, Worker: "w", Incarnation: 1, Status: Success, Files: gibibyte(s.state, n)})
		return s.state.Task(id)
	}
	const most = MaxFileBytes >> 30
	for n := range most {
		run(n)
	}
	if first := s.state.Task("t0"); first == nil || first.OutputFiles() == nil || s.state.FileSpace().Room() != 0 {
		t.Fatalf("the first task is %+v, and the room %d", first, s.state.FileSpace().Room())
	}
	if code, why := run(most).Refusal(); code != Limit || !strings.HasSuffix(why, "granted folder") {
		t.Errorf("beyond the limit: %v: %s", code, why)
	}
	shared := func(n int) Command {
		return &Submit{ID: "shared", Kind: Run, Delay: second, Options: workOptions(kinds.Command, &Attachments{Shared: gibibyte(s.state, n)})}
	}
	s.want(Limit, "", shared(most))
	s.want(OK, "", shared(1)) // the farm has this value already
	s.want(OK, "", &RemoveTask{"t0"})
	if got := run(most); got.State != Succeeded {
		t.Errorf("after the removal: %s, %q", got.State, got.Causes)
	}
}

func TestLimitsOfSpares(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{NewestLevel})
	use := func(a *Attachments) {
		s.Advance(s.Clock + 1)
		for _, c := range []Command{&Submit{ID: "a", Kind: Run, Options: workOptions(kinds.Program, a)}, &Cancel{"a"}, &RemoveTask{"a"}} {
			if r := s.Step(c); r.Code != OK {
				t.Fatalf("%T: %v", c, r)
			}
		}
	}
	kept := func(m *chunk.Manifest) bool { return !s.Needed(m.Chunks[len(m.Chunks)-1]) }
	for n := range maxSpares + 1 {
		s.Step(uploadOf(fmt.Sprint(n)))
		use(programOf(fmt.Sprint(n)))
	}
	if kept(manifestOf("0")) || !kept(manifestOf("1")) {
		t.Error("the number of spares is not limited, or the wrong one was removed")
	}
	var large [3]*chunk.Manifest
	for n := range large {
		large[n] = gibibyte(s, n)
		use(&Attachments{Program: []Executable{{"amd64", *large[n]}}})
	}
	if kept(large[0]) || !kept(large[1]) {
		t.Error("the size of the spares is not limited, or the wrong one was removed")
	}
	s.Step(&SetFull{"no space"})
	s.Advance(s.Clock)
	if kept(large[2]) {
		t.Error("a spare remains on full disks")
	}
}

// Full disks leave space for small output files, and for the results of cells.
func TestFullDisksLimitOutputFiles(t *testing.T) {
	s := newSecuredState(t)
	for _, c := range []Command{&RaiseLevel{NewestLevel}, &WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything}, &WorkerUp{Worker: "cells", Incarnation: 1, Slots: 1},
		&Submit{ID: "a", Kind: Run, Options: workOptions(kinds.Command, nil)}, &Submit{ID: "b", Kind: Run}, &SetFull{"no space"}} {
		s.want(OK, "", c)
	}
	send := func(owner string, n int) Code {
		return s.state.Step(&Upload{Owner: owner, Hash: chunk.Hash{byte(n)}, Bytes: make([]byte, chunk.MaxBytes)}).Code
	}
	const fit = maxUploadBytesWhenFull / chunk.MaxBytes
	for n := range fit {
		if code := send("w", n); code != OK {
			t.Fatalf("chunk %d: %v", n, code)
		}
	}
	if files, client, result := send("w", fit), send("client", fit), send("cells", fit); files != Limit || client != Limit || result != OK {
		t.Errorf("further output files: %v; a client: %v; a result: %v", files, client, result)
	}
}

// Workers send output files in turn, which together exceed the limit of unused chunks. All of them finish.
func TestUploadsDoNotWaitForEachOther(t *testing.T) {
	const workers, chunks = 5, 8
	s := mustLoad(plainRecords{})
	s.blobs.chunks.addLease(&lease{owner: "others", until: UploadLease, size: maxLargeUploadBytes - 2*chunks*chunk.MaxBytes})
	s.Step(&RaiseLevel{NewestLevel})
	s.Step(uploadOf("exe"))
	for i := range workers {
		s.Step(&WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: 1, Has: runsEverything})
	}
	for i := range workers {
		s.Step(&Submit{ID: fmt.Sprint("t", i), Kind: Run, Options: workOptions(kinds.Program, programOf("exe"))})
	}
	sent, content := map[string]chunk.Manifest{}, make([]byte, chunk.MaxBytes)
	for progress := true; progress; {
		progress = false
		for _, x := range s.Live("", "", workers) {
			m := sent[x.ID]
			h := chunk.HashOf(fmt.Append(nil, x.ID, " ", m.Size))
			if s.Step(&Upload{Owner: x.Worker, Hash: h, Bytes: content}).Code == OK {
				m, progress = chunk.Manifest{Size: m.Size + chunk.MaxBytes, Chunks: append(m.Chunks, h)}, true
			}
			sent[x.ID] = m
			if len(m.Chunks) == chunks {
				s.Step(&Complete{Task: x.ID, Attempt: 1, Worker: x.Worker, Incarnation: 1, Status: Success, Files: &m})
			}
		}
	}
	if s.Succeeded != workers {
		t.Errorf("%d tasks have succeeded", s.Succeeded)
	}
}

// The upload of a cancelled task does not block the next one of its worker.
func TestAbandonedUploadsMakeRoom(t *testing.T) {
	for level, want := range map[uint64]Code{StatedKinds - 1: Limit, StatedKinds: OK} {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{level})
		s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		recent, next := uploadOf("recent"), &Upload{Owner: "w", Bytes: make([]byte, chunk.MaxBytes)}
		recent.Owner = "w"
		s.Step(recent)
		s.blobs.chunks.addLease(&lease{hash: chunk.Hash{1}, owner: "w", until: second, size: MaxUploaderBytes - 100})
		if r := s.Step(next); r.Code != want || s.Needed(recent.Hash) {
			t.Errorf("level %d: %v; the recent chunk is lost: %v", level, r, s.Needed(recent.Hash))
		}
	}
}

func TestAllowances(t *testing.T) {
	s := newSecuredState(t)
	grant := func(name string, role Role, allow ...string) Grant {
		return Grant{Name: name, Key: testKey(name), Role: role, Namespaces: allNames, Queues: allNames, Handlers: allNames, Allow: allow}
	}
	s.want(Invalid, s.admin, &CreateToken{Grant: grant("early", RoleRun, "program")})
	s.want(OK, "", &RaiseLevel{StatedKinds})
	for _, g := range []Grant{grant("a", RoleRead, "program"), grant("a", RoleWorker, "program"), grant("a", RoleRun, "cell"), grant("a", RoleRun, "program", "command")} {
		s.want(Invalid, s.admin, &CreateToken{Grant: g})
	}
	s.want(OK, "", uploadOf("exe"))
	program, command := workOptions(kinds.Program, programOf("exe")), workOptions(kinds.Command, nil)
	limited := s.create(Grant{Name: "limited", Role: RoleAdmin, Handlers: []string{"h"}, Queues: []string{DefaultQueue}, Allow: []string{"command"}}, 0)
	plain, programs := s.create(grant("plain", RoleRun), 0), s.create(grant("programs", RoleRun, "program"), 0)
	for token, want := range map[string][2]Code{s.admin: {OK, OK}, plain: {Denied, Denied}, programs: {OK, Denied}, limited: {Denied, OK}} {
		for i, o := range []*TaskOptions{program, command} {
			name := fmt.Sprint(token, i)
			s.want(want[i], token, &Submit{ID: name, Kind: Run, Options: o})
			s.want(want[i], token, &OpenJob{ID: name, Work: o.Work, Attached: o.Attached})
			s.want(want[i], token, &PutSchedule{Name: name, CatchUp: CatchUpNone, Next: second, Task: &Submit{Kind: Run, Options: o}})
		}
	}
	s.want(Denied, limited, &Submit{ID: "x", Kind: Run, Options: &TaskOptions{Work: command.Work, Needs: command.Needs, Queue: "other"}})
	s.want(Denied, limited, &Submit{ID: "x", Kind: Run, Options: &TaskOptions{Needs: command.Needs}}) // a cell
	for _, token := range []string{limited, programs} {
		s.want(Denied, token, &CreateToken{Grant: grant("more", RoleRun, "command", "program")})
	}
	s.want(OK, programs, &ChangeSchedule{Name: programs + "0", Change: RunNow, ID: "1"})
	s.want(Conflict, s.admin, &ChangeSchedule{Name: programs + "0", Change: HandOver, ID: plain})
	if !slices.ContainsFunc(s.state.AuditEvents(0, 100), func(e AuditEvent) bool { return e.Object == programs && e.Detail == "role run, allows programs" }) {
		t.Error("the audit log lacks the allowance")
	}

	// Announcing a kind gives a worker no task that its token keeps from it.
	s.want(OK, s.create(Grant{Name: "calls", Role: RoleWork, Queues: allNames, Handlers: allNames}, 0),
		&WorkerUp{Worker: "hosted", Incarnation: 1, Slots: 9, Has: []string{"arch:amd64", "handler:h", "kind:command", "kind:program"}})
	s.want(OK, s.create(Grant{Name: "some", Role: RoleWorker, Queues: allNames, Namespaces: []string{"n"}}, 0),
		&WorkerUp{Worker: "machine", Incarnation: 1, Slots: 9, Has: runsEverything})
	s.want(Invalid, s.admin, &Submit{ID: "x", Kind: Run, Options: workOptions(kinds.Command, nil, "handler:h")})
	if n := s.state.Counts().Running; n > 0 {
		t.Errorf("%d tasks run on the workers of other tokens", n)
	}
}

// The tasks here belong to an administrator, so only the rules for reports can refuse their submissions.
func TestWhoSubmitsPrograms(t *testing.T) {
	s := newSecuredState(t)
	for _, c := range []Command{&RaiseLevel{StatedKinds}, uploadOf("exe"), uploadOf("other"), &OpenJob{ID: "j", Work: "program", Attached: programOf("exe")},
		&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything}, &WorkerUp{Worker: "h", Incarnation: 1, Slots: 1, Has: []string{"handler:h"}}} {
		s.want(OK, "", c)
	}
	work := func(name string, allow ...string) string {
		return s.create(Grant{Name: name, Role: RoleWork, Queues: allNames, Handlers: allNames, Allow: allow}, 0)
	}
	plain, allowed := work("plain"), work("allowed", "command")
	program, command, handler := workOptions(kinds.Program, programOf("exe"), "grant:write:d"), workOptions(kinds.Command, nil), &TaskOptions{Needs: []string{"handler:h"}}
	itself := workOptions(kinds.Program, nil)
	for i, c := range []struct {
		parent, child       *TaskOptions
		parentJob, reporter string
		want                Code
	}{
		{parent: program, child: itself},
		{parent: itself, parentJob: "j", child: itself},
		{parent: program, child: workOptions(kinds.Program, programOf("exe"), "grant:read:d")},
		{parent: program, child: workOptions(kinds.Program, nil, "grant:network"), want: Denied},
		{parent: program, child: workOptions(kinds.Program, programOf("other")), want: Denied},
		{parent: program, child: workOptions(kinds.Program, &Attachments{Input: manifestOf("gone")}), want: Conflict},
		{parent: program, child: command, want: Denied},
		{parent: command, child: command, want: Denied},
		{parent: nil, child: program, want: Denied},
		{parent: handler, reporter: plain, child: command, want: Denied},
		{parent: handler, reporter: allowed, child: program, want: Denied},
		{parent: handler, reporter: allowed, child: command},
	} {
		id := fmt.Sprint("t", i)
		s.want(OK, s.admin, &Submit{ID: id, Kind: Run, Job: c.parentJob, Options: c.parent})
		s.want(OK, c.reporter, &Complete{Task: id, Attempt: 1, Worker: s.state.Task(id).Worker, Incarnation: 1, Status: Success,
			Submits: []*Submit{{ID: id + "/1", Kind: Run, Delay: maxDelay, Options: c.child}}})
		code, why := s.state.Task(id).Refusal()
		child := s.state.Task(id + "/1")
		if code != c.want || (child == nil) != (c.want != 0) {
			t.Errorf("case %d: %v: %s", i, code, why)
		} else if child != nil && child.Options.Work == "program" && !sameAttachments(child.Options.Attached, programOf("exe")) {
			t.Errorf("case %d: the child has %+v", i, child.Options.Attached)
		}
	}
}

// The chunks of a large message can disappear before the report of its sender arrives. The worker then sends them again.
func TestArgumentsOfMessages(t *testing.T) {
	s := newSecuredState(t)
	message := &Submit{ID: "m", Namespace: "to", Kind: Run, Options: &TaskOptions{Attached: &Attachments{Input: manifestOf("weights")}}}
	s.want(OK, "", &RaiseLevel{LargeMessages - 1})
	s.want(Invalid, "", message)
	s.want(OK, "", &RaiseLevel{LargeMessages})
	s.want(OK, "", &WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	s.want(OK, "", &Submit{ID: "sender", Kind: Run})
	success := func(id string, submits ...*Submit) *Complete {
		return &Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Epoch: s.state.Task(id).Epoch, Status: Success, Submits: submits}
	}
	s.want(Missing, "", success("sender", message))
	s.want(OK, "", uploadOf("weights"))
	s.want(OK, "", success("sender", message))
	if !mustLoad(s.state.settled()).Task("m").holds() {
		t.Error("the waiting message does not hold its arguments")
	}
	s.want(OK, "", success("m"))
	if err := checkFiles(s.state); err != nil || s.state.Task("m").holds() {
		t.Errorf("the delivered message still holds its arguments, or: %v", err)
	}
}
