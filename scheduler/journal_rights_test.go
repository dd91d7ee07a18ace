package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/api"
	"farm/internal/base/wire"
)

// valueScene has a loop of four rounds in c0. The value of each round is its number.
type valueScene struct{ *scene }

func (s valueScene) begin() {
	s.do(&WorkerUp{Worker: "w", Node: "w", Incarnation: 3, Slots: 8, Has: []string{"level:10", "level:9"}})
	s.do(&OpenStep{ID: "l", Group: trio[:1], Rounds: 4, Task: &Submit{Kind: Run, Body: []byte("turn")}})
}

func (s valueScene) addImport(name string) {
	s.put("import-"+name, "c0", "i/"+name, string(wire.AppendString([]byte{1}, "ns/"+name)))
}

func (s valueScene) removeItem(key string) {
	d := Delta{Delete: []string{key}}
	s.do(&Submit{ID: "removal", Namespace: "c0", Kind: Patch, Body: d.Encode()})
}

// runRounds lets one part succeed for each name. It first finds out that it needs the namespace with
// that name, unless the name is empty.
func (s valueScene) runRounds(imports ...string) {
	for _, name := range imports {
		id := s.heads()[0].ID
		c := s.reportWith(&api.Outcome{Value: fmt.Append(nil, s.state.StepInfo("l", nil).RunningRound)}, "")
		if name == "" {
			c.Delta = logDelta(id)
			s.do(c)
			continue
		}
		lack := *c
		lack.Status, lack.Access = Incomplete, &Access{Reads: []Stamp{{Namespace: name}}}
		s.do(&lack)
		c.Attempt, c.Epoch, c.BaseVersion, c.Access = s.wantState(id, Running).Attempt, 0, 0, &Access{}
		s.do(c)
	}
}

func TestValuesAreFilteredLikeTheirParts(t *testing.T) {
	const all, none = "4 [1 2 3 4]", " []"
	for name, row := range map[string]struct {
		play             func(valueScene)
		unscoped, scoped string // the newest value and the series
	}{
		"no import": {unscoped: all, scoped: all, play: func(s valueScene) {
			s.begin()
			s.runRounds("", "", "", "")
		}},
		"a permitted import": {unscoped: all, scoped: all, play: func(s valueScene) {
			s.addImport("c1")
			s.begin()
			s.runRounds("c1", "c1", "c1", "c1")
		}},
		"a forbidden import": {unscoped: none, scoped: none, play: func(s valueScene) {
			s.addImport("payroll")
			s.begin()
			s.runRounds("payroll", "payroll", "payroll", "payroll")
		}},
		"only in an early round": {unscoped: "4 [4]", scoped: "4 [1 3 4]", play: func(s valueScene) {
			s.addImport("payroll")
			s.begin()
			s.runRounds("", "payroll", "", "")
		}},
		"only in the last round": {unscoped: none, scoped: "3 [1 2 3]", play: func(s valueScene) {
			s.addImport("payroll")
			s.begin()
			s.runRounds("", "", "", "payroll")
		}},
		"a removed import": {unscoped: "4 [4]", scoped: "4 [2 3 4]", play: func(s valueScene) {
			s.addImport("payroll")
			s.begin()
			s.runRounds("payroll", "", "", "")
			s.removeItem("i/payroll")
		}},
		"a removal before the loop": {unscoped: all, scoped: all, play: func(s valueScene) {
			s.addImport("payroll")
			s.removeItem("i/payroll")
			s.begin()
			s.runRounds("", "", "", "")
		}},
		"a replaced namespace": {unscoped: "4 [4]", scoped: "4 [2 3 4]", play: func(s valueScene) {
			s.addImport("payroll")
			s.begin()
			s.runRounds("payroll", "", "", "")
			s.wait(second)
			s.do(&Submit{ID: "drop", Namespace: "c0", Kind: Drop})
			s.setLog("anew", "c0")
		}},
		"a level that rises": {unscoped: "4 [3 4]", scoped: "4 [2 3 4]", play: func(s valueScene) {
			s.addImport("payroll")
			s.begin()
			s.runRounds("payroll", "")
			s.state.Step(&RaiseLevel{scopedValues})
			s.runRounds("", "")
		}},
	} {
		for level, want := range map[uint64]string{scopedValues - 1: row.unscoped, scopedValues: row.scoped} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				s := valueScene{newSceneOfLevel(t, level)}
				row.play(s)
				s.reload()
				s.wantValues(nil, all)
				s.wantValues(&Token{ID: "boss", Grant: Grant{Role: RoleRead, Namespaces: allNames, Queues: []string{DefaultQueue}}}, all)
				s.wantValues(&Token{ID: "intern", Grant: Grant{Role: RoleRead, Namespaces: []string{"c*"}, Queues: allNames}}, want)
			})
		}
	}
}

func (s valueScene) wantValues(token *Token, want string) {
	s.t.Helper()
	j := s.state.Journal("l", token, wholeJournal)
	if got := fmt.Sprint(j.Value, " ", j.SeriesValues); got != want {
		s.t.Errorf("token %+v sees %q, want %q", token, got, want)
	}
	if alone := s.state.Journal("l", token, JournalQuery{}); alone.Value != j.Value || alone.ValueRound != j.ValueRound {
		s.t.Errorf("without the series, token %+v sees %q of round %d", token, alone.Value, alone.ValueRound)
	}
}
