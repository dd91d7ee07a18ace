package scheduler

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/chunk"
)

func refounding(now int64) *Refounding {
	return &Refounding{Cluster: "new", Taken: second, Now: now, Member: Member{Node: "first", Key: testKey("first")},
		Skip: func(_ *Schedule, after int64) (int64, uint64, error) { return (after/second + 1) * second, 1, nil }}
}

func neverStop() error { return nil }

// TestRefoundAnyState restores random states of both levels.
func TestRefoundAnyState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		s.Step(&FoundCluster{"old"})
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
		c := refounding(s.Today() + rapid.Int64Range(-5, 100).Draw(t, "gap")*second)
		c.FailRunning = rapid.Bool().Draw(t, "fail")
		if err := errors.Join(s.CheckRecords(neverStop), s.Refound(c)); err != nil {
			t.Fatal(err)
		}
		s = mustLoad(s.settled())
		if err := errors.Join(checkTasks(s), checkWorkers(s), checkReady(s), checkNeeds(s), checkSchedules(s), checkParts(s), g.checkJobs(s), checkParked(s),
			checkLines(s), checkBlocked(s)); err != nil {
			t.Fatal(err)
		}
		if s.Cluster() != "new" || s.RestoredFrom() != c.Taken || s.Level < FloorLevel || s.Epoch < epochGap || len(s.Workers()) > 0 || s.Full() != "" || s.StartOf("n1", "i") != (Start{}) {
			t.Fatalf("the new farm has traits of the original: %+v", s.counters)
		}
		for _, old := range before.live.where(func(x *TaskRecord) bool { return x.State == Running && !x.Cancelling && !s.isOverdue(x) }) {
			x := s.Task(old.ID)
			if kind, _ := x.Verdict(); c.FailRunning != (kind == "interrupted") || c.FailRunning == (x.State == Queued) || x.Losses != old.Losses || x.Failures != old.Failures {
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
	alice := s.create(Grant{Name: "alice", Role: RoleRun, Namespaces: []string{"a*"}, Queues: allNames}, 0)
	for name, token := range map[string]string{"a1": alice, "a2": NodePrefix + "n1"} {
		s.want(OK, token, &PutSchedule{Name: name, CatchUp: CatchUpAll, Next: 2 * second, Task: &Submit{Kind: Run, Namespace: name}})
	}
	for _, secret := range []string{"second", "third"} { // a restored farm can be restored again
		c := refounding(100 * second)
		c.Authority, c.Admin = &Authority{[]byte(secret), []byte(secret)}, testKey(secret)
		if err := s.state.Refound(c); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"a1", "a2"} {
			s.want(OK, TokenID(FirstToken, c.Admin), &ChangeSchedule{Name: name, Change: RunNow, ID: secret})
		}
	}
	s.want(Denied, alice, &Submit{ID: "x", Kind: Run, Namespace: "b"})
	for _, name := range []string{"alice", "n1", FirstToken, "second"} {
		if s.state.TokenWithKey(testKey(name)) != nil || s.state.access.trust.Member(testKey(name)) != nil {
			t.Errorf("the key of %s is still valid", name)
		}
	}
	if s.state.access.trust.Stage != StageSecured || len(s.state.access.trust.Chain) != 1 || string(s.state.access.trust.PrivateKey) != "third" {
		t.Errorf("the trust is %+v", s.state.access.trust)
	}
}

func TestRefoundAtLimitOfTokens(t *testing.T) {
	s := newSecuredState(t)
	for i := len(s.state.Tokens()); i < MaxTokens; i++ {
		name := fmt.Sprint("user", i)
		s.state.access.tokens.put(&Token{ID: name, Grant: adminGrant(name, testKey(name))})
	}
	c := refounding(100 * second)
	c.Authority, c.Admin = &Authority{[]byte("new"), []byte("new")}, testKey("new")
	if err := s.state.Refound(c); err != nil {
		t.Fatal(err)
	}
	s.want(OK, TokenID(FirstToken, c.Admin), &Submit{ID: "x", Kind: Run})
}

func TestCheckRecordsFindsDamage(t *testing.T) {
	p := partPool[0]
	for key, record := range map[string][]byte{
		chunkKey(p.Hash): []byte("other bytes"),
		"i/a/v":          (&Item{Manifest: &chunk.Manifest{Size: 1, Chunks: []chunk.Hash{p.Hash}}}).record(1),
		"t/x":            {recordVersion},
		"h/x":            {recordVersion},
	} {
		if err := mustLoad(plainRecords{key: record}).CheckRecords(neverStop); err == nil || !strings.Contains(err.Error(), key[:2]) {
			t.Errorf("record %q: %v", key, err)
		}
	}
}
