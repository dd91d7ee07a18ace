package scheduler

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/chunk"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
)

func farmRestore(now int64) *record.FarmRestore {
	return &record.FarmRestore{Cluster: "new", Taken: record.Second, Now: now, Member: record.Member{Node: "first", Key: testKey("first")},
		Skip: func(_ *record.Schedule, after int64) (int64, uint64, error) {
			return (after/record.Second + 1) * record.Second, 1, nil
		}}
}

func neverStop() error { return nil }

// TestRestoreFarmAnyState restores random states of both levels.
func TestRestoreFarmAnyState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		s.Step(&record.FoundCluster{Cluster: "old"})
		g := newTraffic(rapid.Uint64().Draw(t, "seed"), s)
		g.nodes = true
		if rapid.Bool().Draw(t, "transactions") {
			g.share()
		}
		for range 150 {
			s.Advance(g.advance())
			s.Step(g.command())
		}
		before := s
		s = mustLoad(s.settled())
		c := farmRestore(s.Today() + rapid.Int64Range(-5, 100).Draw(t, "gap")*record.Second)
		c.FailRunning = rapid.Bool().Draw(t, "fail")
		if err := errors.Join(s.CheckRecords(neverStop), s.RestoreFarm(c)); err != nil {
			t.Fatal(err)
		}
		s = mustLoad(s.settled())
		if err := errors.Join(checkTasks(s), checkWorkers(s), checkReady(s), checkNeeds(s), checkSchedules(s), checkParts(s), g.checkJobs(s), checkParked(s),
			checkLines(s), checkBlocked(s)); err != nil {
			t.Fatal(err)
		}
		if s.Cluster() != "new" || s.RestoredFrom() != c.Taken || s.Level < record.FloorLevel || s.Epoch < record.EpochGap || len(s.Workers()) > 0 || s.Full() != "" || s.StartOf("n1", "i") != (record.Start{}) {
			t.Fatalf("the new farm has traits of the original: %+v", s.counters)
		}
		for _, old := range before.live.Where(func(x *record.Task) bool { return x.State == record.Running && !x.Cancelling && !s.isOverdue(x) }) {
			x := s.Task(old.ID)
			if kind, _ := x.Verdict(); c.FailRunning != (kind == "interrupted") || c.FailRunning == (x.State == record.Queued) || x.Losses != old.Losses || x.Failures != old.Failures {
				t.Fatalf("a running task became %+v", x)
			}
		}
		for _, x := range s.Schedules() {
			if !x.Paused && x.Next <= c.Now || x.Fired != before.Schedule(x.Name).Fired {
				t.Fatalf("schedule %+v replays the time until %d", x, c.Now)
			}
		}
	})
}

func TestRestoredWorkKeepsItsRights(t *testing.T) {
	s := newSecuredState(t)
	alice := s.create(record.Grant{Name: "alice", Role: record.RoleRun, Namespaces: []string{"a*"}, Queues: allNames}, 0)
	for name, token := range map[string]string{"a1": alice, "a2": record.NodePrefix + "n1"} {
		s.want(record.OK, token, &record.PutSchedule{Name: name, CatchUp: record.CatchUpAll, Next: 2 * record.Second, Task: &record.Submit{Kind: record.Run, Namespace: name}})
	}
	for _, secret := range []string{"second", "third"} { // a restored farm can be restored again
		c := farmRestore(100 * record.Second)
		c.Authority, c.Admin = &record.Authority{Certificate: []byte(secret), PrivateKey: []byte(secret)}, testKey(secret)
		if err := s.state.RestoreFarm(c); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"a1", "a2"} {
			s.want(record.OK, record.TokenID(record.FirstToken, c.Admin), &record.ChangeSchedule{Name: name, Change: record.RunNow, ID: secret})
		}
	}
	s.want(record.Denied, alice, &record.Submit{ID: "x", Kind: record.Run, Namespace: "b"})
	for _, name := range []string{"alice", "n1", record.FirstToken, "second"} {
		if s.state.TokenWithKey(testKey(name)) != nil || s.state.access.Trust().Member(testKey(name)) != nil {
			t.Errorf("the key of %s is still valid", name)
		}
	}
	if s.state.access.Trust().Stage != record.StageSecured || len(s.state.access.Trust().Chain) != 1 || string(s.state.access.Trust().PrivateKey) != "third" {
		t.Errorf("the trust is %+v", s.state.access.Trust())
	}
}

func TestRestoreFarmAtLimitOfTokens(t *testing.T) {
	s := newSecuredState(t)
	for i := len(s.state.Tokens()); i < record.MaxTokens; i++ {
		name := fmt.Sprint("user", i)
		s.state.access.Tokens.Put(&record.Token{ID: name, Grant: access.AdminGrant(name, testKey(name))})
	}
	c := farmRestore(100 * record.Second)
	c.Authority, c.Admin = &record.Authority{Certificate: []byte("new"), PrivateKey: []byte("new")}, testKey("new")
	if err := s.state.RestoreFarm(c); err != nil {
		t.Fatal(err)
	}
	s.want(record.OK, record.TokenID(record.FirstToken, c.Admin), &record.Submit{ID: "x", Kind: record.Run})
}

func TestCheckRecordsFindsDamage(t *testing.T) {
	p := partPool[0]
	for key, record := range map[string][]byte{
		blobs.ChunkKey(p.Hash): []byte("other bytes"),
		"i/a/v":                (&record.Item{Manifest: &chunk.Manifest{Size: 1, Chunks: []chunk.Hash{p.Hash}}}).Record(1),
		"t/x":                  {record.RecordVersion},
		"h/x":                  {record.RecordVersion},
	} {
		if err := mustLoad(plainRecords{key: record}).CheckRecords(neverStop); err == nil || !strings.Contains(err.Error(), key[:2]) {
			t.Errorf("record %q: %v", key, err)
		}
	}
}
