package scheduler_test

import (
	"compress/gzip"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/gob"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A Raft log holds commands, and no decisions. A node that replays the log of an earlier release
// must therefore decide exactly as that release did, or it loses acknowledged results. The files in
// testdata/logs have logs of each closed feature level, with the hashes that a release computed.
//
//	replay_test.go          replays the logs, and compares the hashes
//	replay_rules_test.go    shows that the logs notice each rule that begins too early
//	replay_record_test.go   records the logs of the open level, once for each release
//
// Never record the logs of a closed level again. If one fails, the change needs a rule in package
// since.
// The names of the fields in recordedLog are part of the files.
//
// Release 0.11 has recorded the levels 1 to 11, and each later release its own. A log has the name
// of the test, generated history or script from which its commands came.

var (
	logFiles = flag.String("logs", "testdata/logs/*.gob.gz", "pattern of the files that TestRecordedLogs replays")
	logLevel = flag.Uint64("logs.level", 0, "TestRecordedLogs replays only the logs that have been at this level")
)

// recordedLog is what a node finds in its folder: a state, and the entries that follow it.
type recordedLog struct {
	Name    string
	Records []loggedRecord // none for a new farm
	Entries []loggedEntry
	Outcome logOutcome
}

type loggedRecord struct {
	Key   string
	Value []byte
}

type loggedEntry struct {
	Elapsed  int64 // log time since the previous entry
	Commands [][]byte
	Reloads  bool // the node loads its state again before this entry
}

// logOutcome is the result of a replay.
type logOutcome struct {
	Levels []uint64 // the feature levels at which the farm has been
	// Hash covers the answers, the effects and all records after each entry. Like the hash that
	// nodes compare, it leaves out the texts of answers.
	Hash []byte
	// Marks has the beginning of that hash after each entriesPerMark entries.
	Marks []uint16
}

const entriesPerMark = 8

func TestRecordedLogs(t *testing.T) {
	files, err := filepath.Glob(*logFiles)
	if err != nil {
		t.Fatal(err)
	}
	var levels []uint64
	for _, file := range files {
		for _, l := range readLogs(t, file) {
			levels = append(levels, l.Outcome.Levels...)
			if *logLevel != 0 && !slices.Contains(l.Outcome.Levels, *logLevel) {
				continue
			}
			if err := l.verify(); err != nil {
				t.Fatalf("%s: log %q at the levels %v: %v", file, l.Name, l.Outcome.Levels, err)
			}
		}
	}
	for level := uint64(record.FirstLevel); level <= record.FloorLevel && *logLevel == 0; level++ {
		if !slices.Contains(levels, level) {
			t.Errorf("the closed level %d has no logs: see TestRecordLogs", level)
		}
	}
}

// verify replays a log. The error names the commands among which the first difference arose.
func (l *recordedLog) verify() error {
	got, err := l.replay()
	if err != nil || slices.Equal(got.Hash, l.Outcome.Hash) {
		return err
	}
	first := 0
	for first < len(l.Outcome.Marks) && got.Marks[first] == l.Outcome.Marks[first] {
		first++
	}
	first *= entriesPerMark
	var suspects strings.Builder
	for i := first; i < min(first+entriesPerMark, len(l.Entries)); i++ {
		fmt.Fprintf(&suspects, "\nentry %d, %d ns later", i, l.Entries[i].Elapsed)
		for _, encoded := range l.Entries[i].Commands {
			c, _ := decodeLogged(encoded) // the replay has decoded it
			fmt.Fprintf(&suspects, "\n\t%T %.300s", c, fmt.Sprintf("%+v", record.WithoutToken(c)))
		}
	}
	return fmt.Errorf("the answers, effects or records differ from those of the release, first in one of these entries:%s", &suspects)
}

// replay applies the entries as package fsm does.
func (l *recordedLog) replay() (out logOutcome, err error) {
	applied := 0
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("entry %d: panic: %v", applied, p)
		}
	}()
	stored := &summedRecords{values: map[string]summedValue{}}
	for _, r := range l.Records {
		stored.Put(r.Key, r.Value)
	}
	s, err := scheduler.Load(stored)
	if err != nil {
		return out, err
	}
	var now int64
	hash := sha256.New()
	out.Levels = []uint64{s.Level}
	for _, entry := range l.Entries {
		if entry.Reloads {
			if s, err = scheduler.Load(stored); err != nil {
				return out, fmt.Errorf("entry %d: %w", applied, err)
			}
		}
		now += entry.Elapsed
		s.Advance(now)
		var decided []byte
		for _, encoded := range entry.Commands {
			c, err := decodeLogged(encoded)
			if err != nil {
				return out, fmt.Errorf("entry %d: %w", applied, err)
			}
			r := s.Step(c)
			decided = wire.AppendUint(append(decided, byte(r.Code)), r.Order)
			out.Levels = slices.Compact(append(out.Levels, s.Level))
		}
		hash.Write(appendLoggedEffects(decided, s.Effects()))
		s.Settle()
		hash.Write(stored.sum[:])
		applied++
		if applied%entriesPerMark == 0 {
			out.Marks = append(out.Marks, binary.BigEndian.Uint16(hash.Sum(nil)))
		}
	}
	out.Hash = hash.Sum(nil)
	return out, nil
}

func decodeLogged(encoded []byte) (record.Command, error) {
	r := wire.NewReader(encoded)
	c, err := record.DecodeCommand(r)
	if err != nil {
		return nil, err
	}
	return c, r.Done()
}

func appendLoggedEffects(b []byte, effects []record.Effect) []byte {
	for _, e := range effects {
		b = append(b, byte(e.Kind))
		if e.Task != nil {
			b = wire.AppendString(b, e.Task.ID)
		}
		b = wire.AppendString(b, e.Worker)
		for _, n := range []uint64{e.Incarnation, uint64(e.Attempt), e.Version} {
			b = wire.AppendUint(b, n)
		}
	}
	return b
}

// summedRecords implements record.Records, and keeps a hash of all records.
type summedRecords struct {
	values map[string]summedValue
	keys   []string          // sorted
	sum    [sha256.Size]byte // the hashes of the records, combined with XOR
}

type summedValue struct {
	bytes []byte
	hash  [sha256.Size]byte // of the key and the bytes
}

// toggle adds a record to the sum, or removes it again.
func (r *summedRecords) toggle(v summedValue) { subtle.XORBytes(r.sum[:], r.sum[:], v.hash[:]) }

func (r *summedRecords) Get(key string) []byte { return r.values[key].bytes }

func (r *summedRecords) Put(key string, value []byte) {
	if old, exists := r.values[key]; exists {
		r.toggle(old)
	} else {
		i, _ := slices.BinarySearch(r.keys, key)
		r.keys = slices.Insert(r.keys, i, key)
	}
	hashed := slices.Concat(wire.AppendString(nil, key), value)
	v := summedValue{slices.Clip(hashed[len(hashed)-len(value):]), sha256.Sum256(hashed)}
	r.values[key] = v
	r.toggle(v)
}

func (r *summedRecords) Delete(key string) {
	if i, exists := slices.BinarySearch(r.keys, key); exists {
		r.toggle(r.values[key])
		r.keys = slices.Delete(r.keys, i, i+1)
		delete(r.values, key)
	}
}

func (r *summedRecords) Scan(prefix, from string, fn func(string, []byte) bool) {
	for next := max(prefix, from); ; {
		i, _ := slices.BinarySearch(r.keys, next) // fn can change the records
		if i == len(r.keys) || !strings.HasPrefix(r.keys[i], prefix) {
			return
		}
		key := r.keys[i]
		if !fn(key, r.Get(key)) {
			return
		}
		next = key + "\x00"
	}
}

func readLogs(t *testing.T, file string) (logs []*recordedLog) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unpacked, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	if err := gob.NewDecoder(unpacked).Decode(&logs); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return logs
}
