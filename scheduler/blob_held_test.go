package scheduler

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// wideProgram returns the program v1 of a bank, with all else that a call can bring.
func wideProgram() *record.Attachments {
	a := programOf("v1")
	a.Program = append(a.Program, record.Executable{Arch: "arm64", Content: *manifestOf("arm")})
	a.Input, a.PlainInput = manifestOf("input"), manifestOf("plain")
	return a
}

func wideCall(id, namespace string) *record.Submit {
	c := methodCall(id, namespace, "A.Tick", "")
	c.Options.Attached = wideProgram()
	return c
}

func wideSchedule(namespace string) *record.PutSchedule {
	return &record.PutSchedule{Name: "fee", CatchUp: record.CatchUpNone, Next: record.Second, Task: wideCall("", namespace)}
}

// commandsWithValues returns commands that bring values to a namespace, in which the task "running"
// runs.
func commandsWithValues(s *State, namespace string) []record.Command {
	t, n := s.Task("running"), s.namespaces.Get(namespace)
	report := record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch, BaseVersion: n.Version, Status: record.Success}
	sends, changes, returns := report, report, report
	sends.Submits = []*record.Submit{wideCall("message", namespace)}
	changes.Delta = record.Delta{Put: []record.Item{{Key: "v/x", Manifest: manifestOf("plain")}}}
	returns.LargeResult = manifestOf("arm")
	program := &record.Attachments{Program: wideProgram().Program}
	deploy := deployCommand("new-*", "v1", 0, "A.Tick")
	deploy.Deployment.Attached = program
	p := s.Task("private")
	attempt := record.CheckpointAccess{Task: p.ID, Attempt: p.Attempt, Worker: p.Worker, Incarnation: p.Incarnation}
	return []record.Command{
		wideCall("call", namespace), wideSchedule(namespace), deploy, &sends, &changes, &returns,
		&record.Submit{ID: "set", Namespace: "empty", Kind: record.PatchChunks, Body: changes.Delta.Encode()},
		(&record.Access{Writes: []record.Write{{Namespace: "empty", Delta: changes.Delta}}}).CommitTask("commit"),
		&record.OpenJob{ID: "j", Work: string(kinds.Program), Attached: program},
		&record.OpenStep{ID: "l", Group: []string{namespace, "other"}, Rounds: 2, Task: wideCall("", "")},
		&record.OpenStep{ID: "s", Group: []string{namespace}, Resume: true, Task: wideCall("", "")},
		&record.SaveCheckpoint{CheckpointAccess: attempt, Number: 1, Data: []byte("x"), Files: manifestOf("input")},
		&record.Complete{Task: p.ID, Attempt: p.Attempt, Worker: p.Worker, Incarnation: p.Incarnation, Status: record.Success, Files: manifestOf("arm")},
	}
}

// hasManifest reports whether the exported fields of a type can lead to a manifest.
func hasManifest(t reflect.Type, seen map[reflect.Type]bool) bool {
	if t == reflect.TypeFor[chunk.Manifest]() || seen[t] {
		return !seen[t]
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return hasManifest(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() && hasManifest(field.Type, seen) {
				return true
			}
		}
	}
	return false
}

// Each command that can bring values meets a farm that lacks one chunk, with and without a
// deployment.
func TestNoCommandHoldsAMissingChunk(t *testing.T) {
	chunks := []string{"arm", "input", "plain"}
	tried := map[reflect.Type]bool{}
	for _, level := range []uint64{since.AdmittedValues - 1, since.AdmittedValues} {
		for _, namespace := range []string{"acct-1", "log"} {
			for _, lacking := range append([]string{"nothing"}, chunks...) {
				s := newStepBank(t)
				s.state.Step(&record.RaiseLevel{Level: level})
				for _, text := range slices.DeleteFunc(slices.Clone(chunks), func(text string) bool { return text == lacking }) {
					s.want(record.OK, "", uploadOf(text))
				}
				s.want(record.OK, s.admin, methodCall("running", namespace, "A.Tick", "v1"))
				s.want(record.OK, s.admin, &record.Submit{ID: "private", Kind: record.Run, Options: workOptions(kinds.Program, programOf("v1"))})
				s.want(record.OK, s.admin, &record.OpenStep{ID: "s", Group: []string{namespace}})
				s.want(record.OK, s.admin, &record.Submit{ID: "s-0", Namespace: namespace, Kind: record.Run, Step: "s"})
				for i, c := range commandsWithValues(s.state, namespace) {
					tried[reflect.TypeOf(c)] = true
					name := fmt.Sprintf("level %d, %s lacks %s: command %d, a %T", level, namespace, lacking, i, c)
					wantSoundAfter(t, name, mustLoad(s.state.settled()), c, lacking != "nothing")
				}
			}
		}
	}
	commands := commandsByType()
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		if kind := reflect.TypeOf(commands[name]); hasManifest(kind, map[reflect.Type]bool{}) && !tried[kind] {
			t.Errorf("%s can bring values: add it to commandsWithValues", name)
		}
	}
}

// wantSoundAfter checks that a command succeeds or asks for a chunk, and that all references are
// right afterwards.
func wantSoundAfter(t *testing.T, name string, s *State, c record.Command, mayMiss bool) {
	t.Helper()
	before := s.settled()
	switch r := s.Step(c); {
	case r.Code == record.Missing && mayMiss:
		if !reflect.DeepEqual(before, s.settled()) {
			t.Errorf("%s: the refusal has changed the state", name)
		}
	case r.Code != record.OK:
		t.Errorf("%s: %+v", name, r)
	}
	if err := mustLoad(s.settled()).CheckRecords(neverStop); err != nil {
		t.Errorf("%s: %v", name, err)
	}
}

func TestScheduleForAFurtherArchitecture(t *testing.T) {
	for level := uint64(since.Deployments); level <= record.NewestLevel; level++ {
		s := newBank(t)
		s.state.Step(&record.RaiseLevel{Level: level})
		c := wideSchedule("acct-1")
		c.Task.Options.Attached = &record.Attachments{Program: wideProgram().Program}
		s.want(record.Missing, s.ci, c)

		// A command that would hold nothing gets its own answer, so its client uploads nothing.
		s.want(record.OK, s.ci, &record.PutSchedule{Name: c.Name, CatchUp: record.CatchUpNone, Next: record.Second, Task: methodCall("", "acct-1", "A.Pay", "")})
		s.want(record.Conflict, s.ci, c)
		c.Replace = true
		s.want(record.Missing, s.ci, c)

		s.want(record.OK, "", uploadOf("arm"))
		s.want(record.OK, s.ci, c)
		s.want(record.OK, s.ci, &record.ChangeSchedule{Name: c.Name, Change: record.RunNow, ID: "1"})
		s.wantProgram(record.RunID(c.Name, "1"), "v1")
	}
}

func TestScheduleWithAWrongManifest(t *testing.T) {
	for level, want := range map[uint64]record.Code{since.AdmittedValues - 1: record.OK, since.AdmittedValues: record.Invalid} {
		s := newBank(t)
		s.want(record.OK, "", &record.RaiseLevel{Level: level})
		s.want(record.OK, "", uploadOf("arm"))
		c := wideSchedule("acct-1")
		c.Task.Options.Attached = &record.Attachments{Program: wideProgram().Program}
		c.Task.Options.Attached.Program[1].Content.Size++
		s.want(want, s.ci, c)
	}
}
