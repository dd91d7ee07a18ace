package replica

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/testutil/faketime"
)

// Two of three nodes are lost. The third continues alone and accepts new members.
func TestRecover(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		if r := dial(t, c.nodes[0].API()).set("s", "c0", "x", "42"); r.Error != nil {
			t.Fatal(r.Error)
		}
		eventually(t, "all have the value", func() bool {
			return c.nodes[0].store.FSM.Applied() == c.nodes[1].store.FSM.Applied() && c.nodes[0].store.FSM.Applied() == c.nodes[2].store.FSM.Applied()
		})
		c.stop(0)
		refuses := func(part string, lost ...string) {
			t.Helper()
			if err := Recover(testContext(t), c.cfg[0].Data, lost); !errors.Is(err, ErrRecover) || !strings.Contains(err.Error(), part) {
				t.Errorf("with %v lost: %v", lost, err)
			}
		}
		c.stop(1)
		refuses("n2 at "+c.cfg[1].Listen, "n2")
		refuses("n3 answers at "+c.cfg[2].Listen, "n3", "n2")
		c.stop(2)
		if err := Recover(testContext(t), c.cfg[0].Data, []string{"n2", "n3"}); err != nil {
			t.Fatal(err)
		}
		c.start(0)
		if t.Failed() {
			t.FailNow()
		}
		if got := dial(t, c.nodes[0].API()).get("c0", "x"); got != "42" {
			t.Errorf("x is %s", got)
		}
		for i := 1; i < 3; i++ { // the lost nodes return
			wantRefused(t, c.cfg[i], ErrRemoved, c.cfg[i].ID)
		}
		c.cfg[1].Data = t.TempDir()
		c.start(1)
		eventually(t, "a new node votes", func() bool { s := c.member("n2"); return s != nil && s.Voter })
		if err := Recover(testContext(t), c.cfg[0].Data, []string{"n2"}); !errors.Is(err, ErrDataInUse) {
			t.Errorf("while the node runs: %v", err)
		}
	})
}
