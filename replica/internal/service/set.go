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
// that must be unchanged. The head of a variable is the part of its item before the data, and
// describes its type.
//
// planSet loads the stored items as a planBase, and planGiven computes the change from them.

// MaxSetBytes is the largest JSON text that a client can assign to a variable. An encoded value can
// be as large as a variable.
const MaxSetBytes = 64 << 20

const (
	// maxPlannedBytes limits the large values that the leader encodes at the same time, because it
	// holds several copies of each. Clients encode large values themselves (preparedset.go), unless
	// a value does not fit its form.
	maxPlannedBytes = 64 << 20
	// plannedMemoryDivisor lowers that limit to a fraction of the memory of a small node.
	plannedMemoryDivisor = 64
)

// planBase is what a set is planned on: the declarations of a namespace and the variables to set,
// at one version.
type planBase struct {
	items       namespace.Items
	version     uint64
	stored      values.ItemList // has the manifest of a large variable, of which items has only the beginning
	busy        bool            // earlier tasks can change the items before a set has its turn
	takesEngine bool            // the namespace gets the default engine of the set
}

// planSet plans to set a variable.
func (c *change) planSet() (*record.Submit, error) {
	if c.req.Prepared != nil {
		return c.planPrepared()
	}
	s := c.service
	text, err := givenText(c.req)
	if err != nil {
		return nil, err
	}
	uploadedBytes := values.ItemList{text}.ChunkedBytes()
	if uploadedBytes > 0 || len(text.Value) >= chunk.LargeBytes {
		endTurn, err := s.largeSets.Take(s.life.Ctx, c.call.By, uploadedBytes+int64(len(text.Value)))
		if err != nil {
			return nil, err
		}
		defer endTurn()
	}
	base, release, err := c.loadPlanBase(uploadedBytes)
	if err != nil {
		return nil, err
	}
	defer release()
	if text.Value, err = s.values.LoadItem(text); err != nil {
		return nil, c.uploadError(err)
	}
	return c.planText(&base, text.Value)
}

// loadPlanBase loads what a set needs of its namespace. It reserves the memory for these items,
// plus extraBytes, until the caller calls release.
func (c *change) loadPlanBase(extraBytes int64) (base planBase, release func(), err error) {
	s := c.service
	var withFunctions values.ItemList
	base.items = namespace.Items{}
	s.store.FSM.View(func(state *scheduler.State) {
		base.version = versionOf(state, c.req.Namespace)
		base.busy = isBusy(state, c.req.Namespace) || c.req.Rendezvous != ""
		base.takesEngine = takesEngine(state, c.req.Namespace)
		variable, _ := variableItems(state, c.req.Namespace, c.req.Key)
		// If the old value may hold functions, the set can remove them. It must know which other
		// variables still need them.
		if len(variable) > 0 && mayHoldFunctions(variable[0]) {
			withFunctions = variablesWithFunctions(state, c.req.Namespace, c.req.Key)
		}
		base.stored = append(variable, declarations(state, c.req.Namespace)...)
	})
	// Most sets need only the first chunk of a large old value.
	needed := min(base.stored.ChunkedBytes(), chunk.MaxBytes)
	loadsWhole := c.needsWholeValue(base.stored)
	if loadsWhole {
		needed = base.stored.ChunkedBytes()
	}
	if release, err = s.values.ReserveMemory(extraBytes + needed); err != nil {
		return planBase{}, nil, err
	}
	for _, item := range base.stored {
		if base.items[item.Key], err = c.loadReplaced(item, loadsWhole); err != nil {
			release()
			return planBase{}, nil, err
		}
	}
	for _, item := range withFunctions {
		if base.items[item.Key], err = s.values.LoadHead(item); err != nil {
			release()
			return planBase{}, nil, err
		}
	}
	return base, release, nil
}

// needsWholeValue reports whether a set needs all of the old value. Only a set from JSON can, in
// two cases. Either a type has the mark gotypes.InGoForm, so that the JSON for it may only
// repeat its old value. Or the value has gaps: data that JSON does not show, such as a field with
// the tag `json:"-"`, which the set must not clear.
func (c *change) needsWholeValue(list values.ItemList) bool {
	needsWhole := func(item record.Item) bool {
		if item.Manifest == nil || !namespace.IsVariable(item.Key) {
			_, isMark := values.GoFormMark(item.Key)
			return isMark
		}
		beginning, err := c.service.values.LoadReplaced(item) // loadPlanBase meets the error again, and reports it
		return err == nil && namespace.MayHaveGaps(beginning)
	}
	isJSON := !c.req.Unit && c.req.Prepared == nil
	return isJSON && list.ChunkedBytes() <= MaxSetBytes && slices.ContainsFunc(list, needsWhole)
}

// loadReplaced loads an item that a set replaces, as a whole or only its beginning. Of a variable
// whose chunks are lost it returns the beginning, so that a set can repair the variable.
func (c *change) loadReplaced(item record.Item, whole bool) ([]byte, error) {
	if whole {
		if b, err := c.service.values.LoadItem(item); !transfer.IsLost(err) {
			return b, err
		}
	}
	return c.service.values.LoadReplaced(item)
}

// givenText returns the value in a request as an item. The client can have sent it in chunks.
func givenText(req *api.SetKey) (record.Item, error) {
	if req.Parts == nil {
		return record.Item{Value: req.Json}, nil
	}
	limit := uint64(MaxSetBytes)
	if req.Unit { // an encoded Go value instead of JSON
		limit = namespace.DefaultMaxValue
	}
	manifest, err := transfer.DecodeManifest(req.Parts)
	switch {
	case err != nil:
		return record.Item{}, errs.Final(api.Code_INVALID, "%v", err)
	case manifest.Size > limit:
		return record.Item{}, errs.Final(api.Code_LIMIT, "the value has %d bytes, the limit is %d", manifest.Size, limit)
	}
	return record.Item{Manifest: manifest}, nil
}

// planText plans to set a variable to the given text. It applies the change to the base too, so
// that the next set can be planned before this one has taken effect.
func (c *change) planText(base *planBase, text []byte) (*record.Submit, error) {
	return c.planGiven(base, c.givenValue(base, text), nil)
}

// givenValue returns the value of the request in the form that package namespace takes.
func (c *change) givenValue(base *planBase, text []byte) namespace.Given {
	given := values.GivenBy(c.req, text)
	given.HasVariable, given.Variables = c.hasVariable, c.variableHeads
	if base.takesEngine { // Delta.At ensures that the namespace is still empty when the set applies
		given.Engine = c.req.DefaultEngine
	}
	return given
}

// planGiven is planText for any value. If the client has uploaded the encoded item, prepared is its
// manifest, and the given value has only its beginning. Otherwise prepared is nil.
func (c *change) planGiven(base *planBase, given namespace.Given, prepared *chunk.Manifest) (*record.Submit, error) {
	edit, err := given.Set(base.items, c.req.Key)
	switch {
	case errors.Is(err, namespace.ErrReadsItself): // a method of the variable's type decodes the JSON
		return c.planByWorker(given)
	// The client must encode the value for this type, and call again.
	case errors.Is(err, namespace.ErrOtherForm):
		return nil, otherFormError{given.Form(base.items, c.req.Key)}
	case err != nil:
		return nil, c.refusal(err)
	}
	key := variableKey(c.req.Key)
	oldValue := base.items[key]
	// Write the variable although it seems unchanged: an earlier task may change the value, or only
	// the beginnings of the values were compared.
	if edit.Empty() && (base.busy || prepared != nil) {
		edit.Put = map[string][]byte{key: oldValue}
	}
	// Drop the write if the chunks show that a large value is in fact unchanged.
	if !base.busy && c.service.values.Unchanged(base.stored, edit, prepared) {
		edit = namespace.Delta{}
	}
	delta := values.DeltaOf(edit)
	for i, item := range delta.Put {
		if prepared != nil && namespace.IsVariable(item.Key) { // store the uploaded chunks as they are
			delta.Put[i] = record.Item{Key: item.Key, Manifest: prepared}
		}
	}
	c.addConditions(&delta, edit, base, key)
	if !edit.Empty() {
		base.version++
		base.takesEngine = false
		edit.Apply(base.items)
	}
	return c.service.patchTask(c.req.Namespace, &delta)
}

// addConditions states in a delta under which conditions it still fits when it has its turn. The
// edit is the same change as package namespace describes it, and key is that of the variable.
func (c *change) addConditions(delta *record.Delta, edit namespace.Delta, base *planBase, key string) {
	oldValue := base.items[key]
	if oldValue != nil {
		// The change also fits if the variable gets another value of the same type first.
		sameType := record.Item{Key: key, Value: namespace.UnsharedHead(oldValue)}
		delta.Require = append(requiredDeclarations(base.items, edit.Put[key]), sameType)
	}
	switch {
	case c.req.Rendezvous != "" && !base.takesEngine && onlyAdds(edit, base.items):
		// The set waits for the rendezvous of its group, and a loop's round can change the version
		// meanwhile. A second try would lose its place and need its client. So the change requires
		// only that its names are unused.
		delta.Require = append(requiredDeclarations(base.items, edit.Put[key]), requireUnusedNames(edit)...)
	case oldValue == nil || len(edit.Delete) > 0 || changesTypes(edit, oldValue):
		// Another task may take a name, need a function that this change removes, or rely on a type
		// that it changes. So the change fits only this version.
		delta.At = onlyAtVersion(base.version)
	}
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

// requireUnusedNames returns the conditions that no other item has one of the names in a delta.
func requireUnusedNames(d namespace.Delta) (absent []record.Item) {
	for _, key := range slices.Sorted(maps.Keys(d.Put)) {
		// An item without a value requires that the key is absent.
		for _, blocker := range namespace.KeysOfName(key) {
			absent = append(absent, record.Item{Key: blocker})
		}
	}
	return absent
}

// requiredDeclarations returns the declarations of the types in a variable, for Delta.Require.
// Another set can change them while the variable's head stays the same, and a value of the previous
// types would then not load.
func requiredDeclarations(items namespace.Items, variable []byte) (required []record.Item) {
	if variable == nil || !hasDeclarations(items) { // saves decoding the types
		return nil
	}
	for _, name := range values.DeclaredTypes(variable) {
		if source := items[declarationKey(name)]; source != nil {
			beginning := source[:min(len(source), chunk.MinBytes)] // the scheduler compares only one chunk
			required = append(required, record.Item{Key: declarationKey(name), Value: beginning})
		}
	}
	return required
}

func hasDeclarations(items namespace.Items) bool {
	for key := range items {
		if !namespace.IsVariable(key) {
			return true
		}
	}
	return false
}

// changesTypes reports whether a delta does more than give a variable a new value of its old type.
func changesTypes(d namespace.Delta, old []byte) bool {
	for _, b := range d.Put {
		if !bytes.HasPrefix(b, namespace.UnsharedHead(old)) {
			return true
		}
	}
	return false
}

func (c *change) hasVariable(name string) (exists bool) {
	c.service.store.FSM.View(func(state *scheduler.State) { _, _, exists = state.Stored(c.req.Namespace, variableKey(name)) })
	return exists
}

// variableHeads returns the variables of the namespace. Of a large variable it returns only the
// head, which is in the first chunk, and so in the state.
func (c *change) variableHeads() namespace.Items {
	items := namespace.Items{}
	c.service.store.FSM.View(func(state *scheduler.State) {
		state.StoredItems(c.req.Namespace, allItems, func(item record.Item, _ uint64) {
			if !namespace.IsVariable(item.Key) {
				return
			}
			items[item.Key] = item.Value
			if item.Manifest != nil {
				items[item.Key] = bytes.Clone(namespace.VariableHead(state.Part(item.Manifest.Chunks[0])))
			}
		})
	})
	return items
}

// planByWorker returns a task with which a worker sets the variable, because a method of its type
// decodes the JSON.
func (c *change) planByWorker(given namespace.Given) (*record.Submit, error) {
	text, err := given.JSON()
	if err != nil {
		return nil, c.refusal(err)
	}
	body, err := proto.Marshal(&api.Work{Set: &api.SetKey{Key: c.req.Key, Json: text, Strict: c.req.Strict}})
	if err != nil {
		return nil, c.refusal(err)
	}
	return &record.Submit{Kind: record.Run, Body: body}, nil
}

// isBusy reports whether a namespace has unfinished tasks or rounds. A round can change it without
// a task.
func isBusy(state *scheduler.State, name string) bool {
	if ns := state.Namespace(name); ns != nil && ns.Queue() > 0 {
		return true
	}
	_, loops := state.StepsIn(name)
	return len(loops) > 0
}

// takesEngine reports whether a set gives its default engine to a namespace. It does so only for an
// empty namespace without a deployment.
func takesEngine(state *scheduler.State, name string) bool {
	ns := state.Namespace(name)
	isEmpty := ns == nil || ns.Items == 0
	return isEmpty && state.DeploymentOf(name) == nil
}
