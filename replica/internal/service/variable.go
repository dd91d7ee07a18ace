package service

import (
	"errors"
	"strings"

	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// maxAnswer is the largest JSON text of a value in an answer, in bytes.
const maxAnswer = api.MaxMessage - 64<<10

// getVariable answers with an encoded variable, which the client converts to JSON or Go values.
// A call without GetKey.encoded gets JSON instead.
func (n *Service) getVariable(c *route.Call, q *api.GetKey) {
	if q.Encoded {
		n.show(c, func(s *scheduler.State) *api.Reply {
			v, e := n.encodedVariable(s, shown(s, q.Namespace), q)
			if e != nil {
				return &api.Reply{Error: e}
			}
			return &api.Reply{Result: &api.Reply_Variable{Variable: v}}
		})
		return
	}
	var list values.ItemList
	var version uint64
	n.store.FSM.View(func(s *scheduler.State) { list, version = n.itemsToRead(s, shown(s, q.Namespace), q) })
	if list.ChunkedBytes() == 0 {
		n.sendJSON(c, q, list, version)
		return
	}
	n.inTurn(c, func() { n.sendJSON(c, q, list, version) })
}

// encodedVariable returns an encoded variable. The client fetches the chunks of a large value
// itself. The states are as for itemsToRead.
func (n *Service) encodedVariable(now, s *scheduler.State, q *api.GetKey) (*api.Variable, *api.Error) {
	list, version := n.itemsToRead(now, s, q)
	items := namespace.Items{}
	for _, it := range list {
		items[it.Key] = it.Value
		if it.Manifest != nil {
			items[it.Key] = s.Part(it.Manifest.Chunks[0]) // the first chunk has the head of the variable
		}
	}
	u, err := namespace.LocateValue(items, q.Key)
	if err != nil {
		return nil, values.NamespaceError(q.Namespace, q.Key, err)
	}
	v := &api.Variable{Type: u.Type, Version: version, Unit: u.Data, Root: uint64(u.Root)}
	for _, it := range list {
		if it.Key == u.Item && it.Manifest != nil {
			// The client reads the chunks, and skips the head at their start.
			v.Unit, v.Parts, v.Skip = nil, transfer.EncodeManifest(it.Manifest), uint64(u.Skip)
		}
	}
	if !isBasicType(u.Type) {
		v.Methods = jsonMethods(s, q.Namespace)
	}
	return v, nil
}

// isBasicType reports whether a Go type consists only of basic types, and so has no methods.
func isBasicType(t string) bool {
	t = strings.TrimLeft(strings.ReplaceAll(t, "map[string]", ""), "[]*")
	switch t {
	case "int", "float64", "string", "bool", "byte", "uint8", "int64", "int32", "rune", "float32", "uint64", "uint32", "uint":
		return true
	}
	return false
}

// jsonMethods returns the methods with which the namespace's types encode themselves as JSON. It
// returns none for yaegi, because encoding/json does not find the methods of its types. On both
// engines it adds the marks gotypes.InGoForm, which count like methods.
func jsonMethods(s *scheduler.State, ns string) (names []string) {
	compiled := false
	var marks []string
	s.StoredItems(ns, 0, func(it record.Item, _ uint64) {
		if name, ok := namespace.JSONMethod(it.Key); ok {
			names = append(names, name)
		}
		if mark, ok := values.GoFormMark(it.Key); ok {
			marks = append(marks, mark)
		}
		compiled = compiled || it.Key == namespace.EngineItem && strings.Contains(string(it.Value), namespace.EngineVM)
	})
	if !compiled {
		return marks
	}
	return append(names, marks...)
}

// sendJSON answers with the value as JSON.
func (n *Service) sendJSON(c *route.Call, q *api.GetKey, list values.ItemList, version uint64) {
	items, release, err := n.values.LoadItems(list)
	if errors.Is(err, values.ErrChanged) { // the variable has changed while its chunks were read
		items, release, err = n.values.FindAndLoad(func(s *scheduler.State) values.ItemList {
			list, version = n.itemsToRead(s, shown(s, q.Namespace), q)
			return list
		})
	}
	if headroom.IsRefusal(err) {
		c.FailWith(values.NamespaceError(q.Namespace, q.Key, err))
		return
	}
	if transfer.IsLost(err) {
		c.Fail(api.Code_DATA_LOST, "%s.%s: %v", q.Namespace, q.Key, err)
		return
	}
	if err != nil {
		c.Fail(api.Code_UNAVAILABLE, "%s.%s: %v", q.Namespace, q.Key, err)
		return
	}
	defer release()
	j, typ, err := namespace.GetJSONWithin(items, q.Key, maxAnswer)
	if err != nil {
		c.FailWith(values.NamespaceError(q.Namespace, q.Key, err))
		return
	}
	n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Variable{Variable: &api.Variable{Json: j, Type: typ, Version: version}}})
}

// itemsToRead is like variableItems, but also knows the fields of deployed objects. s is the state
// with the content that the reader sees; the argument now is the present state, which has the
// deployments. An object gets the new fields of a version only with its next call. Until then, they
// read as zero.
func (n *Service) itemsToRead(now, s *scheduler.State, q *api.GetKey) (list values.ItemList, version uint64) {
	list, version = variableItems(s, q.Namespace, q.Key)
	object := s.Namespace(q.Namespace)
	if list != nil || object == nil || !object.Exists() {
		return list, version
	}
	zero, isField := n.receivers.Zero(now, q.Namespace, q.Key)
	if !isField {
		return nil, 0
	}
	head := namespace.UnitHeads([]string{q.Key}, map[string]string{q.Key: zero.Type})[0]
	// Make up an item with the field's zero value.
	return values.ItemList{{Key: "v/" + q.Key, Value: append(head, zero.Unit...)}}, object.Version
}

// variableItems returns the items that are needed to read a variable: its own item and, if it
// shares memory, the item of the variable that holds the value.
func variableItems(s *scheduler.State, ns, key string) (list values.ItemList, version uint64) {
	it, version, there := s.Stored(ns, "v/"+key)
	if !there {
		return nil, 0
	}
	list = append(list, it)
	if it.Manifest != nil {
		return list, version // the item holds the value itself
	}
	if owner := namespace.Owner(it.Value); owner != "" {
		if o, v, there := s.Stored(ns, "v/"+owner); there {
			list, version = append(list, o), max(version, v)
		}
	}
	return list, version
}
