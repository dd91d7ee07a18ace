package chaos

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestObjectChecksFindFaults(t *testing.T) {
	ops := []*Op{
		{Kind: opArm, Outcome: outcomeAnswered, Value: 1, Return: 1},
		{Kind: opArm, Call: 2},
		{Kind: opAsk, To: "a"},
		{Kind: opSleep},
		{Kind: opClose},
		{Kind: opSleep},
		{Kind: opDecline},
	}
	for n, o := range ops {
		o.N, o.Namespace = n, "a"
	}
	const logs = "Arm 0 v 0,Arm 1 v 1,Ring 1 w 1,Ask 2 w 2,Serve 2 w 2,Hear 2 w 2,Sleep 3 w 2,Close 4 w 2;Sleep 5 w 2,Wake 5 w 2"
	for _, c := range []struct{ name, old, text, promise string }{
		{name: "no fault"},
		{name: "old code", old: "Wake 5 w", text: "Wake 5 v", promise: promiseVersion},
		{name: "replaced timer", old: "Ring 1", text: "Ring 0", promise: promiseTimers},
		{name: "timer after a removal", old: ";", text: ";Wake 3 w 2,", promise: promiseTimers},
		{name: "lost timer", old: ",Wake 5 w 2", promise: promiseTimers},
		{name: "second reply", old: "Hear", text: "Hear 2 w 2,Hear", promise: promiseReplies},
		{name: "wrong reply", old: "Hear", text: "Mishear", promise: promiseReplies},
		{name: "lost request", old: "Serve 2 w 2,", promise: promiseDurable},
		{name: "second request", old: ";", text: ";Serve 2 w 2,", promise: promiseOnce},
		{name: "declined call", old: "Close", text: "Arm 6 w 2,Close", promise: promiseOnce},
		{name: "order", old: "Arm 0 v 0,Arm 1 v 1,Ring 1", text: "Arm 1 v 0,Arm 0 v 1,Ring 0", promise: promiseOrder},
	} {
		var lives []objectLog
		for log := range strings.SplitSeq(strings.Replace(logs, c.old, c.text, 1), ";") {
			lives = append(lives, objectLog{Namespace: "a", Log: strings.Split(log, ",")})
		}
		var broken []string
		a := objectAudit{
			ops:       ops,
			succeeded: func(o *Op) bool { return o.Kind != opDecline },
			phases:    [][]string{{"v"}, {"v", "w"}, {"w"}},
			violate:   func(promise, _ string, _ ...any) { broken = append(broken, promise) },
		}
		a.check(lives)
		if got := strings.Join(slices.Compact(broken), ", "); got != c.promise {
			t.Errorf("%s breaks %q, want %q", c.name, got, c.promise)
		}
	}
}

func TestObjectsNeedGo(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if report, err := sample(t, "objects").Run(t.Context(), RunOptions{}); report != nil || !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("the scenario has the report %v and the error %v, want only an error about Go", report, err)
	}
}
