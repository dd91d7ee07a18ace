package fsm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/scheduler"
)

// expected computes the hash and the chain hash that every machine must have after the log. It
// uses the simplest possible code.
func expected(t testingTB, logs []*raft.Log) (hash string, chain [32]byte) {
	t.Helper()
	rec := &plainRecords{}
	s, err := scheduler.Load(rec)
	if err != nil {
		t.Fatalf("load: %v", err)
	}
	for _, l := range logs {
		if l.Type != raft.LogCommand {
			continue
		}
		now, cmds, err := DecodeEntry(l.Data)
		if err != nil {
			t.Fatalf("decode: %v", err)
		}
		s.Advance(now)
		for _, c := range cmds {
			s.Step(c)
		}
		s.Effects()
		chain = sha256.Sum256(append(wire.AppendUint(chain[:], l.Index), l.Data...))
	}
	s.Settle()
	var all sum
	for k, v := range rec.m {
		all.add(recordSum(k, v))
	}
	return hex.EncodeToString(all.bytes()), chain
}

// disturbedMachine gives a log to a machine and meanwhile crashes, restarts, flushes and replaces
// the machine.
type disturbedMachine struct {
	t       testingTB
	rnd     *rand.Rand
	dir     string
	logs    []*raft.Log
	m       *Machine
	scratch func() string
}

// firstMissing returns the position in logs of the first entry that the machine has not applied.
func (l *disturbedMachine) firstMissing() int {
	for i, x := range l.logs {
		if x.Index > l.m.Applied() {
			return i
		}
	}
	return len(l.logs)
}

// run applies the log in random batches. Between them, it crashes, restarts, flushes or replaces
// the machine.
func (l *disturbedMachine) run() {
	for next := 0; next < len(l.logs); {
		n := min(1+l.rnd.IntN(6), len(l.logs)-next)
		l.m.ApplyBatch(l.logs[next : next+n])
		next += n
		switch l.rnd.IntN(8) {
		case 0:
			crash(l.t, l.m)
			l.reopen()
			next = l.rnd.IntN(l.firstMissing() + 1) // raft can replay entries that the machine already has
		case 1:
			mustClose(l.t, l.m)
			l.reopen()
		case 2, 3:
			mustHash(l.t, l.m)
		case 4:
			l.moveToNewMachine()
		}
	}
}

func (l *disturbedMachine) reopen() {
	l.m = mustOpen(l.t, MachineOptions{Dir: l.dir, FlushEvery: never})
}

// moveToNewMachine restores a snapshot of the machine in a new machine, and continues with the new
// one.
func (l *disturbedMachine) moveToNewMachine() {
	b := mustSnapshot(l.t, l.m)
	l.dir = l.scratch()
	crash(l.t, l.m)
	l.reopen()
	if err := l.m.Restore(closer(b)); err != nil {
		l.t.Fatalf("restore: %v", err)
	}
}

// Only the log determines the hash, the chain hash and the snapshot of a machine. Batches,
// flushes, crashes and snapshots do not.
func TestSameLogSameState(t *testing.T) {
	base := t.TempDir()
	n := 0
	scratch := func() string { n++; return fmt.Sprint(base, "/", n) }
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		logs := newTraffic(seed).logs(rapid.IntRange(1, seeds.Count(20, 60)).Draw(t, "entries"))
		hash, chain := expected(t, logs)
		var streams [2][]byte
		for i := range streams {
			l := &disturbedMachine{t: t, rnd: rand.New(rand.NewPCG(seed, uint64(i))), dir: scratch(), logs: logs, scratch: scratch}
			l.reopen()
			l.run()
			if _, got := mustHash(t, l.m); got != hash {
				t.Fatalf("life %d: hash %s, want %s", i, got, hash)
			}
			if at, got := l.m.Chain(); got != chain || at != logs[len(logs)-1].Index {
				t.Fatalf("life %d: chain %x at %d, want %x", i, got, at, chain)
			}
			if err := l.m.Verify(context.Background()); err != nil {
				t.Fatalf("life %d: %v", i, err)
			}
			streams[i] = mustSnapshot(t, l.m)
			mustClose(t, l.m)
			os.RemoveAll(l.dir)
		}
		if !bytes.Equal(streams[0], streams[1]) {
			t.Fatalf("two replicas at the same index have different snapshots")
		}
	})
}
