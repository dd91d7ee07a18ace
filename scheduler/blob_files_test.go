package scheduler

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// repeatedValue uploads the chunks of a value of a size, which repeats one chunk of a length.
func repeatedValue(s *State, size, length uint64) *chunk.Manifest {
	m := &chunk.Manifest{Size: size}
	for _, part := range [][2]uint64{{length, size / length}, {size % length, min(size%length, 1)}} {
		b := bytes.Repeat([]byte{1}, int(part[0]))
		s.Step(&record.Upload{Hash: chunk.HashOf(b), Bytes: b})
		m.Chunks = append(m.Chunks, slices.Repeat([]chunk.Hash{chunk.HashOf(b)}, int(part[1]))...)
	}
	return m
}

func TestSizeOfBundlesByLevel(t *testing.T) {
	uses := map[string]func(s *State, m *chunk.Manifest) record.Code{
		"input": func(s *State, m *chunk.Manifest) record.Code {
			return s.Step(&record.Submit{ID: "t", Kind: record.Run, Options: workOptions(kinds.Command, &record.Attachments{Input: m})}).Code
		},
		"shared": func(s *State, m *chunk.Manifest) record.Code {
			return s.Step(&record.OpenJob{ID: "j", Work: string(kinds.Command), Attached: &record.Attachments{Shared: m}}).Code
		},
		"output": func(s *State, m *chunk.Manifest) record.Code {
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything})
			s.Step(&record.Submit{ID: "t", Kind: record.Run, Options: workOptions(kinds.Command, nil)})
			s.Step(&record.Complete{Task: "t", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Files: m})
			if s.Task("t").State == record.Succeeded {
				return record.OK
			}
			code, _ := s.Task("t").Refusal()
			return code
		},
	}
	for _, c := range []struct {
		level, size, length uint64
		want                record.Code
	}{
		{4, 1<<30 + 32<<20, chunk.MinBytes, record.OK},
		{4, 1<<30 + 32<<20 + 1, chunk.MaxBytes, record.Limit},
		{5, 16<<30 + 32<<20, chunk.MaxBytes, record.OK},
		{5, 16<<30 + 32<<20 + 1, chunk.MaxBytes, record.Limit},
		{5, 16 << 30, 2 * chunk.MinBytes, record.Invalid},
	} {
		for name, use := range uses {
			s := newSecuredState(t).state
			s.Step(&record.RaiseLevel{Level: c.level})
			if got := use(s, repeatedValue(s, c.size, c.length)); got != c.want {
				t.Errorf("%s files, %+v: %v", name, c, got)
			}
		}
	}
}

// One uploader can send the largest bundle, and the next chunk does not end the lease of its first
// one.
func TestRoomForUploadsByLevel(t *testing.T) {
	for level, want := range map[uint64]record.Code{4: record.Limit, 5: record.OK} {
		for _, owner := range []string{"client", "w"} {
			s := mustLoad(plainRecords{})
			s.Step(&record.RaiseLevel{Level: level})
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
			first := chunk.Hash{1}
			s.blobs.Chunks.AddLease(&blobs.Lease{Hash: first, Owner: owner, Until: record.UploadLease, Size: record.MaxLargeBundle})
			got := s.Step(&record.Upload{Owner: owner, Bytes: make([]byte, chunk.MaxBytes)}).Code
			if !s.Renewable(first) {
				got = record.Limit
			}
			if got != want {
				t.Errorf("level %d, %s: %v", level, owner, got)
			}
		}
	}
}

func TestLargeSharedFilesDisplaceNoSpare(t *testing.T) {
	s := newSecuredState(t).state
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	for _, size := range []uint64{100, record.MaxSpareBytes + 1} {
		s.Advance(s.Clock + 1)
		o := workOptions(kinds.Command, &record.Attachments{Shared: repeatedValue(s, size, chunk.MaxBytes)})
		for _, c := range []record.Command{&record.Submit{ID: "a", Kind: record.Run, Options: o}, &record.Cancel{ID: "a"}, &record.RemoveTask{ID: "a"}} {
			if r := s.Step(c); r.Code != record.OK {
				t.Fatalf("%T: %v", c, r)
			}
		}
	}
	if _, spares := s.blobs.Files.Spares(); spares != 100 || s.blobs.Files.Bytes() != 0 {
		t.Errorf("%d bytes of spares, and %d of files", spares, s.blobs.Files.Bytes())
	}
}

// runWithFiles lets a task of other work than before succeed with files. space is
// Complete.DefaultSpace.
func (s *reuseScene) runWithFiles(id, files string, space uint64) *record.Task {
	s.t.Helper()
	s.submit(s.alice, id, "", func(o *record.TaskOptions) { o.Fingerprint.Sum = chunk.HashOf([]byte(id)) })
	s.state.Step(uploadOf(files))
	s.state.Step(&record.Complete{Task: id, Attempt: 1, Worker: "n1", Incarnation: 1, Status: record.Success, InputsDone: 1, Files: manifestOf(files), DefaultSpace: space})
	s.state = mustLoad(s.state.settled())
	if err := checkFiles(s.state); err != nil {
		s.t.Error(err)
	}
	return s.state.Task(id)
}

func TestDefaultFilesHaveASpaceOfTheirOwn(t *testing.T) {
	s := newReuseScene(t, since.DefaultFiles)
	expect := func(room, defaultRoom uint64) {
		t.Helper()
		if got, gotDefault := s.state.FileSpace().Room(), s.state.FileSpace().DefaultRoom(10); got != room || gotDefault != defaultRoom {
			t.Errorf("there is room for %d bytes and %d by default, want %d and %d", got, gotDefault, room, defaultRoom)
		}
	}
	s.runWithFiles("a", "123456", 10)
	s.runWithFiles("equal", "123456", 10)
	expect(record.MaxFileBytes, 4)
	if x := s.runWithFiles("b", "abcde", 10); x.State != record.Failed || !strings.Contains(strings.Join(x.ReadCauses(), ""), "--keep-files=false") {
		t.Errorf("the task whose files do not fit is %v", x.State)
	}
	s.runWithFiles("asked", "more than ten bytes", 0)
	s.runWithFiles("c", "wxyz", 10)
	expect(record.MaxFileBytes-19, 0)
	s.want(record.OK, s.alice, &record.RemoveTask{ID: "c"})
	expect(record.MaxFileBytes-19, 4)

	s.submit(s.alice, "by-default", "a", func(o *record.TaskOptions) { o.Fingerprint.Sum = chunk.HashOf([]byte("a")) })
	expect(record.MaxFileBytes-19, 4)
	s.submit(s.alice, "out-dir", "a", func(o *record.TaskOptions) {
		o.Fingerprint.Sum, o.Fingerprint.KeepsFiles = chunk.HashOf([]byte("a")), true
	})
	expect(record.MaxFileBytes-25, 10)
}

func TestDefaultFilesTakeHalfOfTheDisks(t *testing.T) {
	s := newReuseScene(t, since.DefaultFiles)
	s.runWithFiles("a", "123456", 10)
	for usable, want := range map[uint64]uint64{0: 3, 14: 10, 1 << 62: 32 << 30} {
		if got := s.state.FileSpace().ForDefault(usable); got != want {
			t.Errorf("with %d usable bytes the space is %d, want %d", usable, got, want)
		}
	}
}

func TestOnlyARequestForFilesRepeatsWhatHasDiscardedThem(t *testing.T) {
	s := newReuseScene(t, since.DefaultFiles)
	s.submit(s.alice, "a", "", nil)
	s.end("a", record.Complete{Status: record.Success, InputsDone: 1, Discarded: record.DiscardedFiles{Count: 1}})
	s.submit(s.alice, "by-default", "a", nil)
	s.submit(s.alice, "out-dir", "", func(o *record.TaskOptions) { o.Fingerprint.KeepsFiles = true })
}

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

func (s *State) usersOf(h chunk.Hash) (users []string) {
	for from := ""; ; {
		var more []string
		more, from = s.ChunkUsers(map[chunk.Hash]bool{h: true}, from)
		users = append(users, more...)
		if from == "" {
			return users
		}
	}
}

// checkUsers checks that a chunk has users exactly if it has references besides those of spares.
func checkUsers(s *State) (err error) {
	s.settled()
	ofSpares := map[chunk.Hash]uint64{}
	spares, _ := s.blobs.Files.Spares()
	for _, x := range spares {
		for _, h := range x.Chunks {
			ofSpares[h]++
		}
	}
	s.rec.Scan("c/", "", func(key string, _ []byte) bool {
		h := chunk.Hash([]byte(key[2:]))
		n, _ := s.blobs.Chunks.Count(h)
		if users, refs := s.usersOf(h), n.Refs-ofSpares[h]; (len(users) > 0) != (refs > 0) {
			err = fmt.Errorf("a chunk with %d references has the users %q", refs, users)
		}
		return err == nil
	})
	return err
}

func TestChunkUsersReadsEachRecordOnce(t *testing.T) {
	rec, h := plainRecords{}, chunk.Hash{1}
	s := mustLoad(rec)
	item := record.Item{Manifest: &chunk.Manifest{Size: 1, Chunks: []chunk.Hash{h}}}
	previous := namespaces.Undo{Complete: true}
	previous.AddPrevious(item)
	var items, histories []string
	for i := range userRecordsPerCall + 1 {
		name := fmt.Sprintf("n%03d", i)
		rec.Put(namespaces.ItemKey(name, "v/x"), item.Record(1))
		rec.Put(namespaces.UndoKey(name, 1), previous.Record())
		items, histories = append(items, "namespace "+name), append(histories, "the history of namespace "+name)
	}
	if got, want := s.usersOf(h), slices.Concat(items, histories); !slices.Equal(got, want) {
		t.Errorf("the users are %q, want %q", got, want)
	}
}
