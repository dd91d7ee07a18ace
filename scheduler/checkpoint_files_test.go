package scheduler

import (
	"reflect"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestCheckpointHoldsItsFiles(t *testing.T) {
	s := newCheckpointScene(t)
	s.do(&record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 4, Has: runsEverything})
	for _, text := range []string{"program", "first", "second"} {
		s.do(uploadOf(text))
	}
	saving := func(id string, number uint64, files string) *record.SaveCheckpoint {
		c := s.saving(id, number, "data")
		c.Files = manifestOf(files)
		if got, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil))); err != nil || !reflect.DeepEqual(got, c) {
			t.Fatalf("the command is decoded as %+v, %v", got, err)
		}
		return c
	}
	wantStored := func(text string, want bool) {
		t.Helper()
		s.reload()
		if err := s.state.CheckRecords(func() error { return nil }); err != nil || (s.state.Part(chunk.HashOf([]byte(text))) != nil) != want {
			t.Fatalf("want %t for the chunk %q; %v", want, text, err)
		}
	}
	for _, id := range []string{"a", "b"} {
		s.do(&record.Submit{ID: id, Kind: record.Run, Options: workOptions(kinds.Program, programOf("program"))})
	}
	s.refused(saving("a", 1, "first"), record.Invalid, "feature level 4")
	s.do(&record.RaiseLevel{Level: since.CheckpointFiles})
	s.refused(saving("a", 1, "absent"), record.Missing, "not there")
	s.do(saving("a", 1, "first"))
	s.do(saving("a", 2, "first"))
	wantStored("first", true)
	s.do(saving("a", 3, "second"))
	s.do(saving("b", 1, "second"))
	wantStored("first", false)
	if got := s.state.FilesOfCheckpoint("a", 0); !reflect.DeepEqual(got, manifestOf("second")) {
		t.Errorf("the checkpoint has the files %v", got)
	}
	s.end("a", record.Success)
	s.end("b", record.Failure)
	s.wait(2 * record.UploadLease)
	wantStored("second", true)
	s.do(&record.RemoveTask{ID: "b"})
	wantStored("second", false)
}
