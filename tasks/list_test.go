package tasks

import (
	"slices"
	"sync/atomic"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

func listReply(list *api.TaskList, ids ...string) *api.Reply {
	for _, id := range ids {
		list.Tasks = append(list.Tasks, &api.Task{Id: id})
	}
	return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
}

// dialSearchable returns a client of a node that lists the tasks a and b without its index, one
// in each answer.
func dialSearchable(t *testing.T, search func(*api.SearchTasks) *api.Reply) *Client {
	return dialFake(t, Options{}, fake.Start(t, func(n *fake.Node, s *fake.Stream, c *api.Call) *api.Reply {
		switch {
		case c.GetSearchTasks() != nil:
			return search(c.GetSearchTasks())
		case c.GetListTasks().GetFrom() != "", c.GetListTasks().GetKey() == "b":
			return listReply(&api.TaskList{}, "b")
		case c.GetListTasks() != nil:
			return listReply(&api.TaskList{Next: "b"}, "a")
		}
		return fake.Default(n, s, c)
	}))
}

func TestListSearchesOnlyIfOneAnswerIsNotEnough(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := dialSearchable(t, func(*api.SearchTasks) *api.Reply { return listReply(&api.TaskList{}, "searched") })
		for want, f := range map[string]Filter{"a": {Limit: 1}, "b": {Key: "b"}, "searched": {Limit: 2}} {
			if list, err := c.List(testContext(t), f); err != nil || len(list) != 1 || list[0].ID != want {
				t.Errorf("%v, %v; want task %s", list, err, want)
			}
		}
	})
}

func TestListWhileIndexing(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		c := dialSearchable(t, func(*api.SearchTasks) *api.Reply {
			if calls.Add(1) <= 2 {
				return listReply(&api.TaskList{Indexing: true})
			}
			return listReply(&api.TaskList{}, "b")
		})
		if list, err := c.List(testContext(t), Filter{}); err != nil || len(list) != 2 {
			t.Errorf("without a need for the index: %d tasks, %v", len(list), err)
		}
		if list, err := c.List(testContext(t), Filter{Cause: "panic"}); err != nil || len(list) != 1 {
			t.Errorf("with a need for the index: %d tasks, %v", len(list), err)
		}
	})
}

func TestDependenciesFirst(t *testing.T) {
	got := dependenciesFirst([]parkedTask{
		{id: "c", finished: 1, order: 1, after: []string{"b"}}, {id: "b", finished: 1, order: 2, after: []string{"a", "gone"}},
		{id: "late", finished: 2}, {id: "a", finished: 1, order: 3},
	})
	if want := []string{"a", "late", "b", "c"}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
