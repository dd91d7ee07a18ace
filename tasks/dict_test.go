package tasks

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"farm/api"
	"farm/tasks/internal/fake"
)

// dictFarm is a fake farm whose namespaces hold JSON. It can execute one kind of cell: len(x).
type dictFarm struct {
	mu     sync.Mutex
	vars   map[string]map[string]string
	sets   []string       // "NAMESPACE.KEY = VALUE" in the order of the requests
	refuse map[string]int // how many requests each namespace refuses; -1: all
}

func newDictFarm() *dictFarm {
	return &dictFarm{vars: map[string]map[string]string{}, refuse: map[string]int{}}
}

// locked runs fn while it holds the farm's lock, so that fn sees the effects of all answered calls.
func (d *dictFarm) locked(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

func (d *dictFarm) answer(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ns := range []string{c.GetSet().GetNamespace(), c.GetGet().GetNamespace(), c.GetSubmit().GetNamespace()} {
		if left := d.refuse[ns]; left != 0 {
			d.refuse[ns] = left - 1
			return fake.Failure(api.Code_LIMIT, "no more of "+ns)
		}
	}
	switch op := c.Op.(type) {
	case *api.Call_Set:
		if d.vars[op.Set.Namespace] == nil {
			d.vars[op.Set.Namespace] = map[string]string{}
		}
		d.vars[op.Set.Namespace][op.Set.Key] = string(op.Set.Json)
		d.sets = append(d.sets, fmt.Sprintf("%s.%s = %s", op.Set.Namespace, op.Set.Key, op.Set.Json))
		return fake.Done(op.Set.Id)
	case *api.Call_Get:
		v, ok := d.vars[op.Get.Namespace][op.Get.Key]
		if !ok {
			return fake.Failure(api.Code_NOT_FOUND, "no variable")
		}
		return &api.Reply{Result: &api.Reply_Variable{Variable: &api.Variable{Json: []byte(v), Type: "T"}}}
	case *api.Call_GetNamespace:
		version := uint64(0)
		for _, set := range d.sets {
			if strings.HasPrefix(set, op.GetNamespace.Name+".") {
				version++
			}
		}
		return &api.Reply{Result: &api.Reply_Namespace{Namespace: &api.Namespace{Name: op.GetNamespace.Name, Version: version}}}
	case *api.Call_Delete:
		delete(d.vars[op.Delete.Namespace], op.Delete.Key)
		return fake.Done(op.Delete.Id)
	case *api.Call_ListNamespaces:
		list := &api.NamespaceList{}
		for _, name := range slices.Sorted(maps.Keys(d.vars)) {
			if ok, _ := path.Match(op.ListNamespaces.Pattern, name); ok {
				list.Namespaces = append(list.Namespaces, &api.Namespace{Name: name})
			}
		}
		return &api.Reply{Result: &api.Reply_Namespaces{Namespaces: list}}
	case *api.Call_Submit:
		key := strings.TrimSuffix(strings.TrimPrefix(op.Submit.Work.Source, "len("), ")")
		var list []json.RawMessage
		task := &api.Task{Id: op.Submit.Id, Namespace: op.Submit.Namespace, State: "succeeded"}
		if json.Unmarshal([]byte(d.vars[op.Submit.Namespace][key]), &list) != nil {
			task.State, task.Error = "failed", &api.TaskError{Kind: "compile", Message: "undefined: " + key}
		} else {
			task.Value = fmt.Append(nil, len(list))
		}
		return &api.Reply{Result: &api.Reply_Task{Task: task}}
	}
	return fake.Default(n, st, c)
}
