package scheduler_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
)

var recordedTests = flag.String("record", "", "pattern of the tests whose commands TestRecordLogs records")

// The logs of the open level come from many tests, so that they reach what these reach. The limits
// apply to all logs of one test, before they are compressed. They are small, because "make test"
// replays the logs of all levels.
const (
	maxBytesOfTest          = 12 << 10
	maxBytesOfGeneratedTest = 128 << 10
)

// recordedFolders has the packages whose tests are captured. Only the last two have farms that keep
// receipts, as each real farm does.
var recordedFolders = []string{".", "./internal/scripttest", "../replica/internal/sim"}

// TestRecordLogs writes the logs of the open level to testdata/logs. Run it on the last commit of a
// release, before FloorLevel and NewestLevel rise:
//
//	go test ./scheduler -run TestRecordLogs -record . -v -timeout 1h
//
// It captures the commands of the other tests, and keeps a few logs of each. For each new rule it
// adds the smallest log that notices the rule when the farm is held at the level before. All hashes
// come from a plain replay, so it does no harm if a test has also changed its state in other ways.
//
// A rule that only a large farm reaches needs a file of its own, such as level12-superstep.gob.gz.
// Put its commands into a recordedLog, and call record and writeLogs at the release's commit.
func TestRecordLogs(t *testing.T) {
	if *recordedTests == "" {
		t.Skip("only with -record")
	}
	var kept, held []*recordedLog
	for _, folder := range recordedFolders {
		tests := buildWithCapture(t, folder)
		for _, test := range tests.list(t, *recordedTests) {
			room := maxBytesOfTest
			if folder != "." || strings.HasPrefix(test, "TestGenerated") {
				room = maxBytesOfGeneratedTest
			}
			logs := tests.capture(t, test)
			kept = append(kept, sampleOfOpenLevel(logs, room)...)
			for _, l := range logs {
				if l := l.heldAt(record.NewestLevel - 1); l.size() <= maxBytesOfTest && l.record() {
					held = append(held, l)
				}
			}
		}
	}
	slices.SortStableFunc(held, func(a, b *recordedLog) int { return cmp.Compare(a.size(), b.size()) })
	kept = append(kept, noticingNewRules(t, held)...)
	writeLogs(t, fmt.Sprintf("testdata/logs/level%02d.gob.gz", record.NewestLevel), kept)
	t.Logf("recorded %d logs", len(kept))
}

// No ordinary build has testdata/logs/capture.go, so a change could break it until the next release.
func TestRecorderCapturesLogs(t *testing.T) {
	tier.Nightly(t)
	logs := buildWithCapture(t, ".").capture(t, "TestTranscripts")
	if len(sampleOfOpenLevel(logs, maxBytesOfTest)) == 0 {
		t.Errorf("none of %d captured logs can be replayed up to the open level", len(logs))
	}
}

// sampleOfOpenLevel returns the first logs that reach the open level, up to a number of bytes. It
// leaves out repetitions, such as the logs of the other nodes of a simulated farm.
func sampleOfOpenLevel(logs []*recordedLog, room int) (sample []*recordedLog) {
	for _, l := range logs {
		if l.size() > room || !l.record() {
			continue
		}
		isSame := func(other *recordedLog) bool { return bytes.Equal(l.Outcome.Hash, other.Outcome.Hash) }
		if slices.Contains(l.Outcome.Levels, record.NewestLevel) && !slices.ContainsFunc(sample, isSame) {
			sample, room = append(sample, l), room-l.size()
		}
	}
	return sample
}

// noticingNewRules returns, for each rule of the open level, the first log that notices it.
func noticingNewRules(t *testing.T, logs []*recordedLog) []*recordedLog {
	file := filepath.Join(t.TempDir(), "candidates")
	writeLogs(t, file, logs)
	early := buildWithEarlyRules(t)
	isChosen := map[string]bool{}
	for rule, level := range early.levels {
		if level != record.NewestLevel {
			continue
		}
		name := early.firstNoticing(t, rule, file)
		if name == "" {
			t.Logf("no log notices %s: write a test that reaches it with commands alone, or delete the rule if Step never asks for it", rule)
		}
		isChosen[name] = true
	}
	return slices.DeleteFunc(logs, func(l *recordedLog) bool { return !isChosen[l.Name] })
}

// capturingTests is a build of the tests in a folder that has testdata/logs/capture.go.
type capturingTests struct{ folder, binary string }

func buildWithCapture(t *testing.T, folder string) capturingTests {
	renamed := strings.NewReplacer(
		"\nfunc Load(", "\nfunc originalLoad(",
		"\nfunc (s *State) Advance(", "\nfunc (s *State) originalAdvance(",
		"\nfunc (s *State) Step(", "\nfunc (s *State) originalStep(",
		"\nfunc (s *State) Settle(", "\nfunc (s *State) originalSettle(",
		"\ntype State struct {", "\ntype State struct {\ncapture capture")
	binary := buildChangedTests(t, folder, map[string]string{
		"capture.go": readSource(t, "testdata/logs/capture.go"),
		"apply.go":   renamed.Replace(readSource(t, "apply.go")),
		"state.go":   renamed.Replace(readSource(t, "state.go")),
	})
	return capturingTests{folder, binary}
}

// list returns the names of the tests that match a pattern, without those of the recorded logs.
func (c capturingTests) list(t *testing.T, pattern string) []string {
	out, err := exec.Command(c.binary, "-test.list", pattern).Output()
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Fields(string(out)), func(name string) bool {
		return strings.HasPrefix(name, "TestRecordedLogs") || !strings.HasPrefix(name, "Test")
	})
}

// capture runs one test, and returns its logs, which have no outcomes yet.
func (c capturingTests) capture(t *testing.T, test string) []*recordedLog {
	file := filepath.Join(filepath.Dir(c.binary), "captured")
	cmd := exec.Command(c.binary, "-test.run", "^"+test+"$")
	cmd.Dir = c.folder
	cmd.Env = append(os.Environ(), "FARM_CAPTURE="+file)
	if err := cmd.Run(); err != nil { // as a test does that counts allocations or the fields of State
		t.Logf("%s fails while it is captured: %v", test, err)
	}
	return readCaptures(t, file, test)
}

// readCaptures reads the events that testdata/logs/capture.go has written.
func readCaptures(t *testing.T, file, test string) (logs []*recordedLog) {
	byID, clocks := map[uint64]*recordedLog{}, map[uint64]int64{}
	for r := wire.NewReader([]byte(readSource(t, file))); len(r.Rest()) > 0; {
		id, kind, data := r.Uint(), r.Byte(), r.Bytes()
		if r.Err() != nil {
			t.Fatalf("%s: %v", file, r.Err())
		}
		l, fields := byID[id], wire.NewReader(data)
		switch kind {
		case 'n': // a new log
			byID[id] = &recordedLog{Name: fmt.Sprintf("%s #%d", test, id)}
			logs = append(logs, byID[id])
		case 'r': // a record with which it begins
			l.Records = append(l.Records, loggedRecord{fields.String(), fields.Bytes()})
		case 'l': // the state is loaded again
			l.Entries = append(l.Entries, loggedEntry{Reloads: true})
		case 't': // the time of a new entry
			elapsed := fields.Int() - clocks[id]
			clocks[id] += elapsed
			l.Entries = append(l.Entries, loggedEntry{Elapsed: elapsed})
		case 'c': // a command
			if len(l.Entries) == 0 {
				l.Entries = []loggedEntry{{}}
			}
			last := &l.Entries[len(l.Entries)-1]
			last.Commands = append(last.Commands, data)
		}
	}
	return slices.DeleteFunc(logs, func(l *recordedLog) bool { return len(l.Entries) == 0 })
}

// record sets the outcome of a log, and reports whether the log can be replayed.
func (l *recordedLog) record() bool {
	var err error
	l.Outcome, err = l.replay()
	return err == nil
}

// heldAt returns a copy of the log whose entries raise the farm no higher than the given level.
func (l *recordedLog) heldAt(level uint64) *recordedLog {
	held := &recordedLog{Name: l.Name + " held back", Records: l.Records}
	for _, entry := range l.Entries {
		entry.Commands = slices.Clone(entry.Commands)
		for i, encoded := range entry.Commands {
			c, _ := decodeLogged(encoded) // record reports a damaged command
			if raise, ok := c.(*record.RaiseLevel); ok && raise.Level > level {
				entry.Commands[i] = (&record.RaiseLevel{Level: level}).AppendTo(nil)
			}
		}
		held.Entries = append(held.Entries, entry)
	}
	return held
}

func (l *recordedLog) size() (n int) {
	for _, r := range l.Records {
		n += len(r.Key) + len(r.Value)
	}
	for _, entry := range l.Entries {
		n += binary.MaxVarintLen64
		for _, encoded := range entry.Commands {
			n += len(encoded)
		}
	}
	return n
}

func writeLogs(t *testing.T, file string, logs []*recordedLog) {
	var packed bytes.Buffer
	packer := gzip.NewWriter(&packed)
	if err := errors.Join(gob.NewEncoder(packer).Encode(logs), packer.Close()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, packed.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}
