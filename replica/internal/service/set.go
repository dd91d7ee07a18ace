package service

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/replica/internal/errs"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A set assigns a value to a variable. The leader plans it: it computes the changed items from the
// stored ones, and submits a task that applies them. Other tasks can come first, so the change
// carries conditions: Delta.At names the only version that it fits, and Delta.Require lists items
// that must be unchanged. The key of an item is "v/NAME" for a variable and "d/NAME" for a
// declaration. The head of a variable is the part before its data.

// MaxSetBytes is the largest JSON text that a client can assign to a variable. An encoded value can
// be as large as a variable.
const MaxSetBytes = 64 << 20

// maxPlannedBytes limits the large values that the leader converts at the same time, because it
// holds several copies of each. They come from clients of release 0.11, or do not fit their form
// (see package form). plannedParts lowers that limit to a part of the memory of a small node.
const maxPlannedBytes, plannedParts = 64 << 20, 64

// planSet plans to set a variable.
func (x *change) planSet() (*record.Submit, error) {
	if x.q.Prepared != nil {
		return x.planPrepared()
	}
	n := x.n
	text, err := givenText(x.q)
	if err != nil {
		return nil, err
	}
	uploaded := values.ItemList{text}.ChunkedBytes()
	if uploaded > 0 || len(text.Value) >= chunk.LargeBytes {
		endTurn, err := n.largeSets.Take(n.life.Ctx, x.c.By, uploaded+int64(len(text.Value)))
		if err != nil {
			return nil, err
		}
		defer endTurn()
	}
	now, release, err := x.loadContent(uploaded)
	if err != nil {
		return nil, err
	}
	defer release()
	if text.Value, err = n.values.LoadItem(text); err != nil {
		return nil, x.uploadError(err)
	}
	return x.planWith(&now, text.Value)
}

// loadContent loads what a set needs of its namespace. It reserves the memory for these items, plus
// the given number of bytes.
func (x *change) loadContent(further int64) (now content, release func(), err error) {
	n := x.n
	var withFunctions values.ItemList
	now.items = namespace.Items{}
	n.store.FSM.View(func(s *scheduler.State) {
		now.version = versionOf(s, x.q.Namespace)
		now.busy = isBusy(s, x.q.Namespace) || x.q.Rendezvous != ""
		now.takesEngine = takesEngine(s, x.q.Namespace)
		list, _ := variableItems(s, x.q.Namespace, x.q.Key)
		// If the old value may hold functions, the set can remove them. It must know which other
		// variables still need them.
		if len(list) > 0 && (list[0].Manifest != nil || namespace.HoldsFunctions(list[0].Value)) {
			withFunctions = variablesWithFunctions(s, x.q.Namespace, x.q.Key)
		}
		now.stored = append(list, declarations(s, x.q.Namespace)...)
	})
	// Unless the JSON is compared, only the first chunk of a large value is loaded.
	needed := min(now.stored.ChunkedBytes(), chunk.MaxBytes)
	compares := x.comparesJSON(now.stored)
	if compares {
		needed = now.stored.ChunkedBytes()
	}
	if release, err = n.values.ReserveMemory(further + needed); err != nil {
		return content{}, nil, err
	}
	for _, it := range now.stored {
		if now.items[it.Key], err = x.loadReplaced(it, compares); err != nil {
			release()
			return content{}, nil, err
		}
	}
	for _, it := range withFunctions {
		if now.items[it.Key], err = n.values.LoadHead(it); err != nil {
			release()
			return content{}, nil, err
		}
	}
	return now, release, nil
}

// comparesJSON reports whether a set needs all of the old value. A set from JSON (neither Unit nor
// Prepared) needs it in two cases. Either a type has the mark gotypes.InGoForm, so that the JSON
// may only repeat its old value. Or the value has gaps: data that JSON does not show, such as a
// field with the tag `json:"-"`, which the set must not clear.
func (x *change) comparesJSON(list values.ItemList) bool {
	needsWhole := func(it record.Item) bool {
		if it.Manifest == nil || !namespace.IsVariable(it.Key) {
			_, isMark := values.GoFormMark(it.Key)
			return isMark
		}
		beginning, err := x.n.values.LoadReplaced(it) // loadReplaced reports the error
		return err == nil && namespace.MayHaveGaps(beginning)
	}
	return !x.q.Unit && x.q.Prepared == nil && list.ChunkedBytes() <= MaxSetBytes && slices.ContainsFunc(list, needsWhole)
}

// loadReplaced loads an item for a set. Of a lost variable it returns only the beginning, so that a
// set can replace it.
func (x *change) loadReplaced(it record.Item, whole bool) ([]byte, error) {
	if whole {
		if b, err := x.n.values.LoadItem(it); !transfer.IsLost(err) {
			return b, err
		}
	}
	return x.n.values.LoadReplaced(it)
}

// givenText returns the value in a request as an item. The client can have sent it in chunks.
func givenText(q *api.SetKey) (record.Item, error) {
	if q.Parts == nil {
		return record.Item{Value: q.Json}, nil
	}
	limit := uint64(MaxSetBytes)
	if q.Unit { // an encoded Go value instead of JSON
		limit = namespace.DefaultMaxValue
	}
	m, err := transfer.DecodeManifest(q.Parts)
	switch {
	case err != nil:
		return record.Item{}, errs.Final(api.Code_INVALID, "%v", err)
	case m.Size > limit:
		return record.Item{}, errs.Final(api.Code_LIMIT, "the value has %d bytes, the limit is %d", m.Size, limit)
	}
	return record.Item{Manifest: m}, nil
}

// content holds items of a namespace at one version: all declarations, and the variables to set.
type content struct {
	items   namespace.Items
	version uint64
	busy    bool            // earlier tasks can change the items before a set has its turn
	stored  values.ItemList // has the manifest of a large variable, of which items has only the beginning

	takesEngine bool // the default engine of a set applies
}

// planWith plans to set a variable to the given text. It changes the content in the same way, so
// that the next change can be planned before this one is applied.
func (x *change) planWith(now *content, text []byte) (*record.Submit, error) {
	return x.planGiven(now, x.given(now, text), nil)
}

// given returns the value of the request for package namespace.
func (x *change) given(now *content, text []byte) namespace.Given {
	given := values.GivenBy(x.q, text, func(notice string) { x.notice = notice })
	given.HasVariable, given.Variables = x.hasVariable, x.variables
	if now.takesEngine { // Delta.At ensures that the namespace is still empty when the set applies
		given.Engine = x.q.DefaultEngine
	}
	return given
}

// planGiven is planWith for any value. If the client has uploaded the item, prepared is its
// manifest, and the argument given has only its beginning. Otherwise prepared is nil.
func (x *change) planGiven(now *content, given namespace.Given, prepared *chunk.Manifest) (*record.Submit, error) {
	x.notice = ""
	d, err := given.Set(now.items, x.q.Key)
	switch {
	case errors.Is(err, namespace.ErrReadsItself): // a method of the variable's type decodes the JSON
		return x.planByWorker(given)
	// The client must encode the value for this type, and call again.
	case errors.Is(err, namespace.ErrOtherForm):
		return nil, otherFormError{given.Form(now.items, x.q.Key)}
	case err != nil:
		return nil, x.refuse(err)
	}
	old := now.items["v/"+x.q.Key]
	// Write the variable although it seems unchanged: an earlier task may change the value, or only
	// the beginnings of the values were compared.
	if d.Empty() && (now.busy || prepared != nil) {
		d.Put = map[string][]byte{"v/" + x.q.Key: old}
	}
	if !now.busy && x.n.values.Unchanged(now.stored, d, prepared) {
		d = namespace.Delta{}
	}
	delta := values.DeltaOf(d)
	for i, it := range delta.Put {
		if prepared != nil && namespace.IsVariable(it.Key) {
			delta.Put[i] = record.Item{Key: it.Key, Manifest: prepared}
		}
	}
	if old != nil {
		// The change also fits if the variable gets another value of the same type first.
		delta.Require = append(declarationsOf(now.items, d.Put["v/"+x.q.Key]), record.Item{Key: "v/" + x.q.Key, Value: namespace.UnsharedHead(old)})
	}
	switch {
	case x.q.Rendezvous != "" && !now.takesEngine && onlyAdds(d, now.items):
		// The set waits for the rendezvous of its group, and a loop's round can change the version
		// meanwhile. A second try would lose its place and need its client. So the change requires
		// only that its names are unused.
		delta.Require = append(declarationsOf(now.items, d.Put["v/"+x.q.Key]), unusedNames(d)...)
	case old == nil || len(d.Delete) > 0 || changesTypes(d, old):
		// Another task may take a name, need a function that this change removes, or rely on a type
		// that it changes. So the change fits only this version.
		delta.At = now.version + 1 // At counts from 1, because 0 means any version
	}
	if !d.Empty() {
		now.version++
		now.takesEngine = false
		d.Apply(now.items)
	}
	return x.n.patchTask(x.q.Namespace, &delta)
}

// onlyAdds reports whether a delta replaces and removes none of the items.
func onlyAdds(d namespace.Delta, items namespace.Items) bool {
	for key := range d.Put {
		if items[key] != nil {
			return false
		}
	}
	return len(d.Delete) == 0
}

// unusedNames returns the conditions under which no other item has one of the names in a delta.
func unusedNames(d namespace.Delta) (absent []record.Item) {
	for _, key := range slices.Sorted(maps.Keys(d.Put)) {
		// An item without a value requires that the key is absent.
		for _, blocker := range namespace.KeysOfName(key) {
			absent = append(absent, record.Item{Key: blocker})
		}
	}
	return absent
}

// declarationsOf returns the declarations of the types in a variable. Another set can change them
// while the variable's head stays the same, and a value of the previous types would then not load.
func declarationsOf(items namespace.Items, variable []byte) (list []record.Item) {
	if variable == nil || !hasDeclarations(items) { // saves decoding the types
		return nil
	}
	for _, name := range values.DeclaredTypes(variable) {
		if source := items["d/"+name]; source != nil {
			list = append(list, record.Item{Key: "d/" + name, Value: source[:min(len(source), chunk.MinBytes)]}) // the scheduler compares only one chunk
		}
	}
	return list
}

func hasDeclarations(items namespace.Items) bool {
	for key := range items {
		if !namespace.IsVariable(key) {
			return true
		}
	}
	return false
}

// changesTypes reports whether a delta does more than give the variable in an item another value of
// its type.
func changesTypes(d namespace.Delta, old []byte) bool {
	for _, b := range d.Put {
		if !bytes.HasPrefix(b, namespace.UnsharedHead(old)) {
			return true
		}
	}
	return false
}

func (x *change) hasVariable(name string) (exists bool) {
	x.n.store.FSM.View(func(s *scheduler.State) { _, _, exists = s.Stored(x.q.Namespace, "v/"+name) })
	return exists
}

// variables returns the variables of the namespace. Large ones have only their heads, which are in
// the state.
func (x *change) variables() namespace.Items {
	items := namespace.Items{}
	x.n.store.FSM.View(func(s *scheduler.State) {
		s.StoredItems(x.q.Namespace, 0, func(it record.Item, _ uint64) {
			switch {
			case !namespace.IsVariable(it.Key):
			case it.Manifest != nil:
				items[it.Key] = bytes.Clone(namespace.VariableHead(s.Part(it.Manifest.Chunks[0])))
			default:
				items[it.Key] = it.Value
			}
		})
	})
	return items
}

// planByWorker returns a task with which a worker sets the variable, because a method of its type
// decodes the JSON.
func (x *change) planByWorker(given namespace.Given) (*record.Submit, error) {
	text, err := given.JSON()
	if err != nil {
		return nil, x.refuse(err)
	}
	body, err := proto.Marshal(&api.Work{Set: &api.SetKey{Key: x.q.Key, Json: text, Strict: x.q.Strict}})
	if err != nil {
		return nil, x.refuse(err)
	}
	return &record.Submit{Kind: record.Run, Body: body}, nil
}

// isBusy reports whether a namespace has unfinished tasks or rounds. A round can change it without
// a task.
func isBusy(s *scheduler.State, name string) bool {
	if ns := s.Namespace(name); ns != nil && ns.Queue() > 0 {
		return true
	}
	_, loops := s.StepsIn(name)
	return len(loops) > 0
}

// takesEngine reports whether a set gives its default engine to a namespace. It does so only for an
// empty namespace without a deployment.
func takesEngine(s *scheduler.State, name string) bool {
	ns := s.Namespace(name)
	isEmpty := ns == nil || ns.Items == 0
	return isEmpty && s.DeploymentOf(name) == nil
}

func versionOf(s *scheduler.State, ns string) uint64 {
	if sp := s.Namespace(ns); sp != nil {
		return sp.Version
	}
	return 0
}
