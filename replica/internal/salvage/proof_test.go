package salvage

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"farm/fsm/overlay"
	"farm/replica/internal/consensus"
	"farm/replica/internal/folder"
	"farm/scheduler"
)

// voters returns a configuration whose nodes have the instance "first".
func voters(ids ...string) (servers []raft.Server) {
	for _, id := range ids {
		address := consensus.JoinAddress("raft", "api", "first")
		servers = append(servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(address)})
	}
	return servers
}

// node returns a folder of a farm with the voters a, b and c. Its state ends with entry 10 of term
// 1, and its log continues with entries of the given terms.
func node(id string, terms ...uint64) *member {
	m := &member{ReadOnly: &folder.ReadOnly{Dir: "/" + id}, cluster: "farm", stateEntry: position{term: 1, index: 10}, appliedIndex: 10}
	m.ID, m.Instance, m.pendingTerms, m.servers = id, "first", terms, voters("a", "b", "c")
	return m
}

func (m *member) with(change func(*member)) *member {
	change(m)
	return m
}

func TestProof(t *testing.T) {
	addsVoter := func(m *member) { m.servers = voters("a", "b", "c", "d") }
	addsLearner := func(m *member) {
		addsVoter(m)
		m.servers[3].Suffrage = raft.Nonvoter
	}
	otherInstance := func(m *member) { m.Instance = "second" }
	recovered := func(m *member) {
		m.Instance = "second"
		m.servers = []raft.Server{{ID: "a", Address: raft.ServerAddress(consensus.JoinAddress("raft", "api", "second"))}}
	}
	stateAt := func(term, index uint64) func(*member) {
		return func(m *member) { m.stateEntry, m.appliedIndex = position{term: term, index: index}, index }
	}
	for name, c := range map[string]struct {
		members  []*member
		log      string // ID of the chosen member
		panicsAt uint64
		doubt    string
		refusal  string
	}{
		"the longer log of one term":     {members: []*member{node("a", 1), node("b", 1, 1)}, log: "b"},
		"the tail of a deposed leader":   {members: []*member{node("a", 1, 1, 1, 1), node("b", 1, 2)}, log: "b"},
		"a state after a snapshot":       {members: []*member{node("a", 1, 1, 1), node("b").with(stateAt(2, 12))}, log: "b"},
		"another node has a later state": {members: []*member{node("a", 1, 2, 2), node("b").with(stateAt(2, 12))}, log: "a"},
		"a minority":                     {members: []*member{node("a", 1)}, log: "a", doubt: "only 1 of 3 voters"},
		"a new voter in the log":         {members: []*member{node("a", 1).with(addsVoter), node("b")}, log: "a", doubt: "only 2 of 4 voters"},
		"a new learner in the log":       {members: []*member{node("a", 1).with(addsLearner), node("b")}, log: "a"},
		"a learner is no witness":        {members: []*member{node("a", 1).with(addsLearner), node("d")}, log: "a", doubt: "only 1 of 3 voters"},
		"a folder that has never voted":  {members: []*member{node("a", 1), node("b").with(otherInstance)}, log: "a", doubt: "/b is not the folder"},
		"a failed recovery":              {members: []*member{node("a", 1).with(otherInstance), node("b"), node("c")}, log: "a"},
		"the nodes have panicked too": {
			members: []*member{node("a", 1, 1, 1), node("b", 1).with(func(m *member) { m.appliedIndex = 11 })}, log: "a", panicsAt: 12,
		},
		"only this build panics": {
			members: []*member{node("a", 1, 1, 1), node("b", 1, 1).with(func(m *member) { m.appliedIndex = 12 })}, log: "a", panicsAt: 12,
			doubt: "node b has applied the log up to entry 12",
		},
		"another farm":               {members: []*member{node("a"), node("b").with(func(m *member) { m.cluster = "other" })}, refusal: "to farm other"},
		"two copies":                 {members: []*member{node("a"), node("a", 1)}, refusal: "both folders of node a"},
		"a removed node":             {members: []*member{node("a", 1), node("d")}, refusal: "node d in /d is no member"},
		"lost nodes with later term": {members: []*member{node("a", 2).with(recovered), node("b", 9), node("c", 9)}, refusal: "node a in /a is no member"},
		"lost nodes":                 {members: []*member{node("a", 2).with(recovered), node("b")}, refusal: "node b in /b is no member"},
		"a tail that was replaced":   {members: []*member{node("a", 3), node("b").with(stateAt(2, 11))}, refusal: "has applied entries"},
		"a short log of a late term": {members: []*member{node("a", 3), node("b").with(stateAt(2, 12))}, refusal: "has applied entries"},
	} {
		for range 2 { // the order of the folders must not matter
			slices.Reverse(c.members)
			newest, err := chooseLog(c.members)
			if c.refusal != "" {
				if !errors.Is(err, ErrRefused) {
					t.Errorf("%s: got %v, want a refusal", name, err)
				}
				continue
			}
			if err != nil || newest.ID != c.log {
				t.Fatalf("%s: chose %+v: %v", name, newest, err)
			}
			replayed := newest.lastEntry().index
			if c.panicsAt > 0 {
				replayed = c.panicsAt - 1
			}
			got := explainDoubt(c.members, newest, emptyState(t), replayed)
			if !strings.Contains(got, c.doubt) || (got == "") != (c.doubt == "") {
				t.Errorf("%s: the doubt is %q, want %q", name, got, c.doubt)
			}
		}
		if _, err := chooseLog(c.members); err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}

func emptyState(t *testing.T) *scheduler.State {
	s, err := scheduler.Load(overlay.New(nil))
	if err != nil {
		t.Fatal(err)
	}
	return s
}
