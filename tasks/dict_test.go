package tasks

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"farm/internal/api"
	"farm/internal/value/valuejson"
	"farm/tasks/internal/fake"
)

// dictFarm is a fake farm whose namespaces hold JSON. It can execute one kind of cell: len(x).
type dictFarm struct {
	mu     sync.Mutex
	vars   map[string]map[string]string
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
	for _, ns := range []string{c.GetSet().GetNamespace(), c.GetSubmit().GetNamespace()} {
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
		j := json.RawMessage(op.Set.Json)
		if op.Set.Unit {
			j, _ = valuejson.Marshal(op.Set.Json, 0, valuejson.MarshalOptions{}) // a test notices the missing value
		}
		d.vars[op.Set.Namespace][op.Set.Key] = string(j)
		return fake.Done(op.Set.Id)
	case *api.Call_ReadVariables:
		list := &api.VariableList{}
		for _, k := range op.ReadVariables.Keys {
			list.Values = append(list.Values, d.read(k))
		}
		return &api.Reply{Result: &api.Reply_Variables{Variables: list}}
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

// read returns a variable with the type that its JSON suggests.
func (d *dictFarm) read(k *api.GetKey) *api.VariableOrError {
	j, exists := d.vars[k.Namespace][k.Key]
	if !exists {
		return &api.VariableOrError{Error: &api.Error{Code: api.Code_NOT_FOUND, Message: "no variable"}}
	}
	unit, typ, err := valuejson.InferJSON([]byte(j))
	if err != nil {
		return &api.VariableOrError{Error: &api.Error{Code: api.Code_INVALID, Message: err.Error()}}
	}
	return &api.VariableOrError{Variable: &api.Variable{Unit: unit, Type: typ}}
}
