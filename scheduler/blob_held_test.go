package scheduler

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// wideProgram returns the program v1 of a bank, with all else that a call can bring.
func wideProgram() *Attachments {
	a := programOf("v1")
	a.Program = append(a.Program, Executable{"arm64", *manifestOf("arm")})
	a.Input, a.PlainInput = manifestOf("input"), manifestOf("plain")
	return a
}

func wideCall(id, namespace string) *Submit {
	c := methodCall(id, namespace, "A.Tick", "")
	c.Options.Attached = wideProgram()
	return c
}

func wideSchedule(namespace string) *PutSchedule {
	return &PutSchedule{Name: "fee", CatchUp: CatchUpNone, Next: second, Task: wideCall("", namespace)}
}

// commandsWithValues returns commands that bring values to a namespace, in which the task "running" runs.
func commandsWithValues(s *State, namespace string) []Command {
	t, n := s.Task("running"), s.namespaces.get(namespace)
	report := Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch, BaseVersion: n.Version, Status: Success}
	sends, changes, returns := report, report, report
	sends.Submits = []*Submit{wideCall("message", namespace)}
	changes.Delta = Delta{Put: []Item{{Key: "v/x", Manifest: manifestOf("plain")}}}
	returns.LargeResult = manifestOf("arm")
	program := &Attachments{Program: wideProgram().Program}
	deploy := deployCommand("new-*", "v1", 0, "A.Tick")
	deploy.Deployment.Attached = program
	p := s.Task("private")
	attempt := CheckpointAccess{Task: p.ID, Attempt: p.Attempt, Worker: p.Worker, Incarnation: p.Incarnation}
	return []Command{
		wideCall("call", namespace), wideSchedule(namespace), deploy, &sends, &changes, &returns,
		&Submit{ID: "set", Namespace: "empty", Kind: PatchChunks, Body: changes.Delta.Encode()},
		(&Access{Writes: []Write{{Namespace: "empty", Delta: changes.Delta}}}).CommitTask("commit"),
		&OpenJob{ID: "j", Work: string(kinds.Program), Attached: program},
		&OpenStep{ID: "l", Group: []string{namespace, "other"}, Rounds: 2, Task: wideCall("", "")},
		&OpenStep{ID: "s", Group: []string{namespace}, Resume: true, Task: wideCall("", "")},
		&SaveCheckpoint{CheckpointAccess: attempt, Number: 1, Data: []byte("x"), Files: manifestOf("input")},
		&Complete{Task: p.ID, Attempt: p.Attempt, Worker: p.Worker, Incarnation: p.Incarnation, Status: Success, Files: manifestOf("arm")},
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

// Each command that can bring values meets a farm that lacks one chunk, with and without a deployment.
func TestNoCommandHoldsAMissingChunk(t *testing.T) {
	chunks := []string{"arm", "input", "plain"}
	tried := map[reflect.Type]bool{}
	for _, level := range []uint64{admittedValues - 1, admittedValues} {
		for _, namespace := range []string{"acct-1", "log"} {
			for _, lacking := range append([]string{"nothing"}, chunks...) {
				s := newStepBank(t)
				s.state.Step(&RaiseLevel{level})
				for _, text := range slices.DeleteFunc(slices.Clone(chunks), func(text string) bool { return text == lacking }) {
					s.want(OK, "", uploadOf(text))
				}
				s.want(OK, s.admin, methodCall("running", namespace, "A.Tick", "v1"))
				s.want(OK, s.admin, &Submit{ID: "private", Kind: Run, Options: workOptions(kinds.Program, programOf("v1"))})
				s.want(OK, s.admin, &OpenStep{ID: "s", Group: []string{namespace}})
				s.want(OK, s.admin, &Submit{ID: "s-0", Namespace: namespace, Kind: Run, Step: "s"})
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

// wantSoundAfter checks that a command succeeds or asks for a chunk, and that all references are right afterwards.
func wantSoundAfter(t *testing.T, name string, s *State, c Command, mayMiss bool) {
	t.Helper()
	before := s.settled()
	switch r := s.Step(c); {
	case r.Code == Missing && mayMiss:
		if !reflect.DeepEqual(before, s.settled()) {
			t.Errorf("%s: the refusal has changed the state", name)
		}
	case r.Code != OK:
		t.Errorf("%s: %+v", name, r)
	}
	if err := mustLoad(s.settled()).CheckRecords(neverStop); err != nil {
		t.Errorf("%s: %v", name, err)
	}
}

func TestScheduleForAFurtherArchitecture(t *testing.T) {
	for level := uint64(Deployments); level <= NewestLevel; level++ {
		s := newBank(t)
		s.state.Step(&RaiseLevel{level})
		c := wideSchedule("acct-1")
		c.Task.Options.Attached = &Attachments{Program: wideProgram().Program}
		s.want(Missing, s.ci, c)

		// A command that would hold nothing gets its own answer, so its client uploads nothing.
		s.want(OK, s.ci, &PutSchedule{Name: c.Name, CatchUp: CatchUpNone, Next: second, Task: methodCall("", "acct-1", "A.Pay", "")})
		s.want(Conflict, s.ci, c)
		c.Replace = true
		s.want(Missing, s.ci, c)

		s.want(OK, "", uploadOf("arm"))
		s.want(OK, s.ci, c)
		s.want(OK, s.ci, &ChangeSchedule{Name: c.Name, Change: RunNow, ID: "1"})
		s.wantProgram(RunID(c.Name, "1"), "v1")
	}
}

func TestScheduleWithAWrongManifest(t *testing.T) {
	for level, want := range map[uint64]Code{admittedValues - 1: OK, admittedValues: Invalid} {
		s := newBank(t)
		s.want(OK, "", &RaiseLevel{level})
		s.want(OK, "", uploadOf("arm"))
		c := wideSchedule("acct-1")
		c.Task.Options.Attached = &Attachments{Program: wideProgram().Program}
		c.Task.Options.Attached.Program[1].Content.Size++
		s.want(want, s.ci, c)
	}
}
