package scheduler

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

func TestRaiseLevel(t *testing.T) {
	s := mustLoad(plainRecords{})
	if s.Level != record.FirstLevel {
		t.Fatalf("a new state has level %d", s.Level)
	}
	for _, c := range []struct {
		level, want uint64
		code        record.Code
	}{{record.NewestLevel, record.NewestLevel, record.OK}, {record.NewestLevel, record.NewestLevel, record.Duplicate}, {record.FirstLevel, record.NewestLevel, record.Duplicate}} {
		if r := s.Step(&record.RaiseLevel{Level: c.level}); r.Code != c.code || s.Level != c.want {
			t.Errorf("raised to %d: %v, the level is %d", c.level, r, s.Level)
		}
	}
	s = mustLoad(s.settled())
	if s.Level != record.NewestLevel {
		t.Errorf("a state of level %d has level %d when it is loaded", record.NewestLevel, s.Level)
	}
}

// A build refuses a log and a state above its newest level.
func TestHigherLevelIsRefused(t *testing.T) {
	var newer *record.VersionError
	if _, err := record.DecodeCommand(wire.NewReader((&record.RaiseLevel{Level: record.NewestLevel + 1}).AppendTo(nil))); !errors.As(err, &newer) {
		t.Errorf("a command that raises the level too high: %v", err)
	}
	s := mustLoad(plainRecords{})
	s.Level = record.NewestLevel + 1
	if _, err := Load(s.settled()); !errors.As(err, &newer) {
		t.Errorf("a state of a higher level: %v", err)
	}
}

// A build refuses commands and states with encodings that it does not know.
func TestUnknownEncodingIsRefused(t *testing.T) {
	var unknown *record.VersionError
	for _, kind := range []byte{0, 6, 12, 36, 44, record.CmdNewest + 1} {
		if c, err := record.DecodeCommand(wire.NewReader(wire.AppendString([]byte{kind}, "c"))); !errors.As(err, &unknown) {
			t.Errorf("a command of type %d: %v, %v", kind, c, err)
		}
	}
	s := mustLoad(plainRecords{})
	s.Step(&record.FoundCluster{Cluster: "c"})
	records := s.settled()
	records.Delete(pagesMarkKey)
	if _, err := Load(records); err == nil || !strings.Contains(err.Error(), "unreleased build") {
		t.Errorf("a state whose list of finished tasks is not in pages: %v", err)
	}
}
