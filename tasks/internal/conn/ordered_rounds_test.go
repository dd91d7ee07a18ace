package conn

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// modelFarm decides on submissions like the scheduler. It answers them after a millisecond of fake
// time, so the clock counts the rounds.
type modelFarm struct {
	freesKeys bool // each task ends before the next submission arrives
	exists    map[string]bool
	owners    map[string]string
	created   []string
}

func (f *modelFarm) answer(_ *fake.Node, stream *fake.Stream, c *api.Call) *api.Reply {
	switch {
	case c.GetStatus() != nil:
		return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{}}}
	case c.GetSubmit() == nil:
		return fake.Failure(api.Code_NOT_FOUND, "no such task")
	}
	reply := f.decide(c.GetSubmit())
	reply.Seq = c.Seq
	time.AfterFunc(time.Millisecond, func() { stream.Send(reply) })
	return nil
}

func (f *modelFarm) decide(task *api.Submit) *api.Reply {
	switch owner := f.owners[task.Unique.GetKey()]; {
	case strings.HasSuffix(task.Id, "!"):
		return fake.Failure(api.Code_INVALID, "refused")
	case owner != "":
		return fake.Done(owner)
	case !f.exists[task.Follows]:
		return fake.Failure(api.Code_NOT_FOUND, "too early")
	}
	if task.Unique != nil && !f.freesKeys {
		f.owners[task.Unique.Key] = task.Id
	}
	f.exists[task.Id] = true
	f.created = append(f.created, task.Id)
	return fake.Done(task.Id)
}

// play submits a list, and returns the ID in each answer. The key "held" is in use already.
func (f *modelFarm) play(t *testing.T, list string) (answers []string, rounds int64) {
	f.exists, f.owners = map[string]bool{"": true}, map[string]string{"held": "earlier"}
	calls := parseList(list)
	answers = make([]string, len(calls))
	faketime.Test(t, func(t *testing.T) {
		c := open(t, fake.Start(t, f.answer))
		began := time.Now()
		err := c.DoAll(testContext(t), calls, func(i int, r *api.Reply) { answers[i] += r.GetTask().Id })
		rounds = time.Since(began).Milliseconds()
		if (err != nil) != strings.Contains(list, "!") {
			t.Errorf("%.40s: the error is %v", list, err)
		}
	})
	return answers, rounds
}

// parseList reads words such as a.1/key/queued: an ID that begins with its namespace, and a unique
// key.
func parseList(list string) (calls []*api.Call) {
	for word := range strings.FieldsSeq(list) {
		id, unique, hasKey := strings.Cut(word, "/")
		call := submission(id, false)
		call.GetSubmit().Namespace, _, _ = strings.Cut(id, ".")
		if hasKey {
			key, while, _ := strings.Cut(unique, "/")
			call.GetSubmit().Unique = &api.Unique{Key: key, While: while}
		}
		calls = append(calls, call)
	}
	return calls
}

func TestLongListsNeedFewRounds(t *testing.T) {
	for name, c := range map[string]struct {
		word    func(i int) string
		created int
		rounds  int64
	}{
		"customers":      {func(i int) string { return fmt.Sprint(i/3, ".", i) }, 120, 1},
		"long lines":     {func(i int) string { return fmt.Sprint(i/12, ".", i) }, 120, 1},
		"pairs":          {func(i int) string { return fmt.Sprint("a.", i, "/", i/2) }, 60, 1},
		"shared keys":    {func(i int) string { return fmt.Sprint(i%7, ".", i, "/", i/2) }, 60, 1},
		"while queued":   {func(i int) string { return fmt.Sprint("a.", i, "/", i/2, "/queued") }, 60, 3},
		"earlier holder": {func(i int) string { return fmt.Sprint("a.", i, strings.Repeat("/held", i%2)) }, 60, 2},
	} {
		words := make([]string, 120)
		for i := range words {
			words[i] = c.word(i)
		}
		f := modelFarm{}
		if _, rounds := f.play(t, strings.Join(words, " ")); rounds != c.rounds || len(f.created) != c.created {
			t.Errorf("%s: %d tasks in %d rounds, want %d in %d", name, len(f.created), rounds, c.created, c.rounds)
		}
	}
}

func TestRepeatedKeyThatIsFree(t *testing.T) {
	for list, want := range map[string]string{
		"a.1/k a.2/k a.3":               "[a.1 a.3] [a.1 a.1 a.3]",
		"a.1/k/queued a.2/k/queued a.3": "[a.1 a.2 a.3] [a.1 a.2 a.3]",
		"a.1!/k a.2/k a.3":              "[a.2 a.3] [ a.2 a.3]",
		"b.1!/k a.2/k a.3":              "[a.2 a.3] [ a.2 a.3]",
		".1!/k a.2/k a.3":               "[a.2 a.3] [ a.2 a.3]",
		"a.1/k a.2!/k a.3":              "[a.1 a.3] [a.1  a.3]",
	} {
		f := modelFarm{freesKeys: true}
		answers, _ := f.play(t, list)
		if got := fmt.Sprint(f.created, answers); got != want {
			t.Errorf("%s: the tasks and the answers are %s, want %s", list, got, want)
		}
	}
}

func TestTaskThatMayNeverRunReplacesNoOther(t *testing.T) {
	for name, doom := range map[string]func(*api.Submit){
		"deadline":   func(first *api.Submit) { first.Deadline = 1 },
		"within":     func(first *api.Submit) { first.Within = 1 },
		"dependency": func(first *api.Submit) { first.After = []string{"failed"} },
		"job":        func(first *api.Submit) { first.Job = "stopping" },
	} {
		calls := parseList("a.1/k a.2/k a.3")
		doom(calls[0].GetSubmit())
		f := modelFarm{freesKeys: true, exists: map[string]bool{"": true}}
		faketime.Test(t, func(t *testing.T) {
			err := open(t, fake.Start(t, f.answer)).DoAll(testContext(t), calls, func(int, *api.Reply) {})
			if got, want := fmt.Sprint(f.created), "[a.1 a.2 a.3]"; err != nil || got != want {
				t.Errorf("%s: the tasks are %s, want %s; the error is %v", name, got, want, err)
			}
		})
	}
}
