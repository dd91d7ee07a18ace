package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// valueScene has a loop of four rounds in c0. The value of each round is its number.
type valueScene struct{ *scene }

func (s valueScene) begin() {
	s.do(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 3, Slots: 8, Has: []string{"level:10", "level:9"}})
	s.do(&record.OpenStep{ID: "l", Group: trio[:1], Rounds: 4, Task: &record.Submit{Kind: record.Run, Body: []byte("turn")}})
}

func (s valueScene) addImport(name string) {
	s.put("import-"+name, "c0", "i/"+name, string(wire.AppendString([]byte{1}, "ns/"+name)))
}

func (s valueScene) removeItem(key string) {
	d := record.Delta{Delete: []string{key}}
	s.do(&record.Submit{ID: "removal", Namespace: "c0", Kind: record.Patch, Body: d.Encode()})
}

// runRounds lets one part succeed for each name. It first finds out that it needs the namespace
// with that name, unless the name is empty.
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
		lack.Status, lack.Access = record.Incomplete, &record.Access{Reads: []record.ContentVersion{{Namespace: name}}}
		s.do(&lack)
		c.Attempt, c.Epoch, c.BaseVersion, c.Access = s.wantState(id, record.Running).Attempt, 0, 0, &record.Access{}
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
			s.wait(record.Second)
			s.do(&record.Submit{ID: "drop", Namespace: "c0", Kind: record.Drop})
			s.setLog("anew", "c0")
		}},
		"a level that rises": {unscoped: "4 [3 4]", scoped: "4 [2 3 4]", play: func(s valueScene) {
			s.addImport("payroll")
			s.begin()
			s.runRounds("payroll", "")
			s.state.Step(&record.RaiseLevel{Level: since.ScopedValues})
			s.runRounds("", "")
		}},
	} {
		for level, want := range map[uint64]string{since.ScopedValues - 1: row.unscoped, since.ScopedValues: row.scoped} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				s := valueScene{newSceneOfLevel(t, level)}
				row.play(s)
				s.reload()
				s.wantValues(nil, all)
				s.wantValues(&record.Token{ID: "boss", Grant: record.Grant{Role: record.RoleRead, Namespaces: allNames, Queues: []string{record.DefaultQueue}}}, all)
				s.wantValues(&record.Token{ID: "intern", Grant: record.Grant{Role: record.RoleRead, Namespaces: []string{"c*"}, Queues: allNames}}, want)
			})
		}
	}
}

func (s valueScene) wantValues(token *record.Token, want string) {
	s.t.Helper()
	j := s.state.LoopHistory("l", token, wholeLoopHistory)
	if got := fmt.Sprint(j.Value, " ", j.SeriesValues); got != want {
		s.t.Errorf("token %+v sees %q, want %q", token, got, want)
	}
	if alone := s.state.LoopHistory("l", token, record.LoopHistoryQuery{}); alone.Value != j.Value || alone.ValueRound != j.ValueRound {
		s.t.Errorf("without the series, token %+v sees %q of round %d", token, alone.Value, alone.ValueRound)
	}
}
