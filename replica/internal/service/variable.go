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

// maxAnswerBytes is the size of the largest value in an answer.
const maxAnswerBytes = api.MaxMessage - 64<<10

// getVariable answers with an encoded variable, which the client converts to JSON or Go values.
// A call without GetKey.encoded gets JSON instead.
func (s *Service) getVariable(call *route.Call, req *api.GetKey) {
	if req.Encoded {
		s.answerView(call, func(state *scheduler.State) *api.Reply {
			variable, refusal := s.encodedVariable(state, visibleContent(state, req.Namespace), req)
			if refusal != nil {
				return &api.Reply{Error: refusal}
			}
			return &api.Reply{Result: &api.Reply_Variable{Variable: variable}}
		})
		return
	}
	var list values.ItemList
	var version uint64
	s.store.FSM.View(func(state *scheduler.State) {
		list, version = s.itemsToRead(state, visibleContent(state, req.Namespace), req)
	})
	if list.ChunkedBytes() == 0 {
		s.sendJSON(call, req, list, version)
		return
	}
	s.startLongRead(call, func() { s.sendJSON(call, req, list, version) })
}

// encodedVariable returns an encoded variable. The client fetches the chunks of a large value
// itself. The value comes from content, and the deployments come from the present state.
func (s *Service) encodedVariable(present, content *scheduler.State, req *api.GetKey) (*api.Variable, *api.Error) {
	stored, version := s.itemsToRead(present, content, req)
	items := namespace.Items{}
	for _, item := range stored {
		items[item.Key] = item.Value
		if item.Manifest != nil {
			items[item.Key] = content.Part(item.Manifest.Chunks[0]) // the first chunk has the head of the variable
		}
	}
	unit, err := namespace.LocateValue(items, req.Key)
	if err != nil {
		return nil, values.NamespaceError(req.Namespace, req.Key, err)
	}
	variable := &api.Variable{Type: unit.Type, Version: version, Unit: unit.Data, Root: uint64(unit.Root)}
	for _, item := range stored {
		if item.Key == unit.Item && item.Manifest != nil {
			// The client reads the chunks, and skips the head at their start.
			variable.Unit = nil
			variable.Parts = transfer.EncodeManifest(item.Manifest)
			variable.Skip = uint64(unit.Skip)
		}
	}
	if !isBasicType(unit.Type) { // the client must know which types have their own JSON
		variable.Methods = jsonMethods(content, req.Namespace)
	}
	return variable, nil
}

// isBasicType reports whether a Go type is a common basic type, or slices, pointers and maps with
// string keys of one. Such a type has no methods.
func isBasicType(typ string) bool {
	typ = strings.TrimLeft(strings.ReplaceAll(typ, "map[string]", ""), "[]*")
	switch typ {
	case "int", "float64", "string", "bool", "byte", "uint8", "int64", "int32", "rune", "float32", "uint64", "uint32", "uint":
		return true
	}
	return false
}

// jsonMethods returns the methods with which the namespace's types encode themselves as JSON. It
// returns none for yaegi, because encoding/json does not find the methods of its types. On both
// engines it adds the marks gotypes.InGoForm, which count like methods.
func jsonMethods(state *scheduler.State, ns string) (names []string) {
	usesVM := false
	var marks []string
	state.StoredItems(ns, allItems, func(item record.Item, _ uint64) {
		if name, ok := namespace.JSONMethod(item.Key); ok {
			names = append(names, name)
		}
		if mark, ok := values.GoFormMark(item.Key); ok {
			marks = append(marks, mark)
		}
		if item.Key == namespace.EngineItem && strings.Contains(string(item.Value), namespace.EngineVM) {
			usesVM = true
		}
	})
	if !usesVM {
		return marks
	}
	return append(names, marks...)
}

// sendJSON answers with the value as JSON.
func (s *Service) sendJSON(call *route.Call, req *api.GetKey, stored values.ItemList, version uint64) {
	items, release, err := s.values.LoadItems(stored)
	if errors.Is(err, values.ErrChanged) { // the variable has changed while its chunks were read
		items, release, err = s.values.FindAndLoad(func(state *scheduler.State) values.ItemList {
			stored, version = s.itemsToRead(state, visibleContent(state, req.Namespace), req)
			return stored
		})
	}
	if headroom.IsRefusal(err) {
		call.FailWith(values.NamespaceError(req.Namespace, req.Key, err))
		return
	}
	if transfer.IsLost(err) {
		call.Fail(api.Code_DATA_LOST, "%s.%s: %v", req.Namespace, req.Key, err)
		return
	}
	if err != nil {
		call.Fail(api.Code_UNAVAILABLE, "%s.%s: %v", req.Namespace, req.Key, err)
		return
	}
	defer release()
	text, typ, err := namespace.GetJSONWithin(items, req.Key, maxAnswerBytes)
	if err != nil {
		call.FailWith(values.NamespaceError(req.Namespace, req.Key, err))
		return
	}
	s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Variable{Variable: &api.Variable{Json: text, Type: typ, Version: version}}})
}

// itemsToRead is like variableItems, but also knows the fields of deployed objects. An object gets
// the new fields of a version only with its next call. Until then, they read as zero. The items
// come from content, and the deployments come from the present state.
func (s *Service) itemsToRead(present, content *scheduler.State, req *api.GetKey) (list values.ItemList, version uint64) {
	list, version = variableItems(content, req.Namespace, req.Key)
	object := content.Namespace(req.Namespace)
	if list != nil || object == nil || !object.Exists() {
		return list, version
	}
	zero, isField := s.receivers.Zero(present, req.Namespace, req.Key)
	if !isField {
		return nil, 0
	}
	head := namespace.UnitHeads([]string{req.Key}, map[string]string{req.Key: zero.Type})[0]
	// Make up an item with the field's zero value.
	return values.ItemList{{Key: variableKey(req.Key), Value: append(head, zero.Unit...)}}, object.Version
}
