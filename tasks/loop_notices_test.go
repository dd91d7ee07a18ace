package tasks

import (
	"strings"
	"testing"

	"farm/api"
)

func TestOnlyAnOverwrittenLoopOfAnEarlierLevelWarnsAfterItsEnd(t *testing.T) {
	const change = "x in c1 by task meddle"
	for _, c := range []struct {
		overwrites         string
		knowsSetups, warns bool
	}{
		{overwrites: change, warns: true},
		{overwrites: change, knowsSetups: true},
		{overwrites: ""},
	} {
		x := &api.Step{Id: "heat", State: string(Succeeded), Changes: change, Overwrites: c.overwrites, KnowsSetups: c.knowsSetups}
		notice := loopNotices(x, false)[0]
		if !strings.HasSuffix(notice, change) || strings.HasPrefix(notice, "warning: ") != c.warns {
			t.Errorf("%+v: the notice is %q", c, notice)
		}
	}
}
