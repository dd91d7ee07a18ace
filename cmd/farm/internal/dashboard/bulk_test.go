package dashboard

import (
	"context"
	"errors"
	"iter"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/work/warning"
	"farm/tasks"
)

func TestProgressAndStopOfAChange(t *testing.T) {
	original := bulkVerbs[0]
	defer func() { bulkVerbs[0] = original }()
	bulkVerbs[0].apply = func(_ *tasks.Client, ctx context.Context, _ tasks.Filter) iter.Seq2[string, error] {
		return func(yield func(string, error) bool) {
			warning.Tell(ctx, "a remark")
			yield("a", nil)
			yield("b", tasks.ErrConflict)
			<-ctx.Done()
			yield("", ctx.Err())
		}
	}
	synctest.Test(t, func(t *testing.T) {
		v := &visit{&login{account: emptyAccount(t)}, url.Values{"verb": {"retry"}, "state": {"failed"}, "expected": {"9"}}}
		v.bulkSlots = make(chan struct{}, 1)
		expect := func(texts ...string) {
			t.Helper()
			synctest.Wait()
			s, _ := pages["change"].loadScreen(t.Context(), v)
			for _, want := range texts {
				if page := string(must(render(s, "main"))(t)); !strings.Contains(page, want) {
					t.Errorf("no %q in %s", want, page)
				}
			}
		}
		next, _, err := startChange(t.Context(), v)
		check(t, err)
		v.args.Set("id", strings.TrimPrefix(next, "change?id="))
		expect("In progress", "1 task retried, of 9", "refused 1 task", "conflict", "Note: a remark.")
		if _, _, err := startChange(t.Context(), v); !errors.Is(err, tasks.ErrLimit) {
			t.Errorf("one change too many: %v", err)
		}
		_, _, err = stopChange(t.Context(), v)
		check(t, err)
		expect("Ended early", "You have stopped")
		_, _, err = startChange(t.Context(), v)
		check(t, err)
	})
}

func TestChangesOfFailedTasksSpareAnswers(t *testing.T) {
	for verb, flags := range map[string]string{"retry": "--state failed --accept late", "remove": "--state unheard"} {
		v := &visit{&login{account: emptyAccount(t)}, url.Values{"verb": {verb}, "state": {"failed"}, "queue": {"mail"}, "accept": {"late"}}}
		r, err := v.bulkRequest(time.Now())
		if want := "farm task " + verb + " --queue mail " + flags; err != nil || r.command() != want {
			t.Errorf("got %q and %v, want %q", r.command(), err, want)
		}
		if (r.filter.State == tasks.Unheard) != (verb == "remove") {
			t.Errorf("%s has the filter %+v", verb, r.filter)
		}
	}
}
