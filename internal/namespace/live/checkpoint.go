package live

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"farm/internal/namespace/internal/item"
	"farm/internal/value"
	"farm/internal/value/codec"
)

// This file implements farm.SaveCheckpoint and farm.LoadCheckpoint, with which a long task stores a
// value for its later attempts.
//
// An attempt that continues from a checkpoint skips the code before it. That is only right if the
// skipped code has had no effect that ended with its attempt. So code cannot save after it has
// submitted a task, or while a variable that existed before the run has another value.

// noInput is the index of the input for the top level of a program whose function is called
// afterwards. That code has no checkpoint.
const noInput = -1

// checkpointLink connects the code of a run to its checkpoint. The code uses it from any goroutine.
type checkpointLink struct {
	checkpointMu sync.Mutex // guards scope, and keeps the run from continuing while code reads its variables
	scope        checkpointScope
}

// checkpointScope describes the unit that runs. It is zero between units.
type checkpointScope struct {
	tx        *tx
	ctx       context.Context
	input     int  // index of the input, or noInput
	submitted int  // number of tasks that were submitted before the unit
	yaegi     bool // the engine is yaegi
}

func (c *checkpointLink) currentScope() checkpointScope {
	c.checkpointMu.Lock()
	defer c.checkpointMu.Unlock()
	return c.scope
}

func (c *checkpointLink) setScope(s checkpointScope) {
	c.checkpointMu.Lock()
	defer c.checkpointMu.Unlock()
	c.scope = s
}

// refusal returns the reason why the running code has no checkpoint, or nil.
func (s checkpointScope) refusal() error {
	t := s.tx
	if t == nil || t.live.opt.SaveCheckpoint == nil {
		return errors.New("only a running task has a checkpoint")
	}
	// How the inputs of a job are divided among tasks decides how often the top level runs, and
	// which changes of a namespace are committed together. So neither kind of code can rely on a
	// checkpoint.
	if s.input == noInput {
		return errors.New("the top level of a program whose function is called has no checkpoint: save in the function")
	}
	isJobCallInNamespace := t.run.Call != "" && t.run.Task.Job != "" && t.run.Task.Namespace != ""
	if isJobCallInNamespace {
		return errors.New("a fold, or a map in a namespace, has no checkpoint: do the long work in a map without a namespace")
	}
	return nil
}

// checkType returns an error if the engine could store or restore a value wrongly.
func (s checkpointScope) checkType(v any) error {
	if s.yaegi && v != nil && misleadsReflection(reflect.TypeOf(v), map[reflect.Type]bool{}) {
		return errors.New("with the engine yaegi a checkpoint cannot have interfaces or recursive types: use other types, or the engine vm")
	}
	return nil
}

// misleadsReflection reports whether reflection sees a value of yaegi differently than it would in
// Go. That is so if the type contains interfaces, whose values have lost their types, or types of
// yaegi's own, which stand for interfaces and for recursive types.
func misleadsReflection(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	// Yaegi uses "unsafe2.dummy" in place of a type that refers to itself.
	if strings.Contains(t.PkgPath(), "/yaegi/") || (t.Name() == "" && strings.Contains(t.String(), "unsafe2.dummy")) {
		return true
	}
	switch t.Kind() {
	case reflect.Interface:
		return true
	case reflect.Map:
		return misleadsReflection(t.Key(), seen) || misleadsReflection(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return misleadsReflection(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if misleadsReflection(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

// saveCheckpoint is farm.SaveCheckpoint. It calls ownTask only to record that the code depends on
// its own task.
func (s *hostPackages) saveCheckpoint(v any) error {
	s.ownTask()
	scope, err := s.submissions.Load().scopeForSaving()
	if err == nil {
		err = scope.checkType(v)
	}
	var data []byte
	if err == nil {
		data, err = value.EncodeCheckpoint(v)
	}
	if err == nil {
		err = scope.tx.live.opt.SaveCheckpoint(scope.ctx, scope.input, data)
	}
	return checkpointError("SaveCheckpoint", err)
}

// loadCheckpoint is farm.LoadCheckpoint.
func (s *hostPackages) loadCheckpoint(v any) (bool, error) {
	s.ownTask()
	if err := value.CheckCheckpointTarget(v); err != nil {
		return false, checkpointError("LoadCheckpoint", err)
	}
	scope := s.submissions.Load().currentScope()
	if scope.refusal() != nil {
		return false, nil //nolint:nilerr // code that cannot save has nothing to load
	}
	if err := scope.checkType(v); err != nil {
		return false, checkpointError("LoadCheckpoint", err)
	}
	data, err := scope.tx.live.opt.LoadCheckpoint(scope.ctx, scope.input)
	if err == nil && len(data) > 0 {
		err = value.DecodeCheckpoint(data, v)
	}
	return err == nil && len(data) > 0, checkpointError("LoadCheckpoint", err)
}

// checkpointError adds the name of a function of package farm to err, or returns nil. It does not
// wrap err, because a cell can keep the result in a variable, and only plain errors can be stored.
func checkpointError(function string, err error) error {
	if err == nil {
		return nil
	}
	return errors.New("farm." + function + ": " + err.Error())
}

// scopeForSaving returns the scope of the running code, and an error if it cannot save now.
func (s *submissions) scopeForSaving() (checkpointScope, error) {
	s.checkpointMu.Lock()
	defer s.checkpointMu.Unlock()
	scope := s.scope
	if err := scope.refusal(); err != nil {
		return scope, err
	}
	if s.count() > scope.submitted {
		return scope, errors.New("the code has submitted a task, which a later attempt would not repeat: submit and send after the last checkpoint")
	}
	if s.votesToStop.Load() {
		return scope, errors.New("the code has voted to stop, which a later attempt would not repeat: vote after the last checkpoint")
	}
	err := scope.tx.checkUnchanged("")
	for _, imported := range scope.tx.live.importedNamespaces.used {
		if err == nil {
			err = imported.tx.checkUnchanged(" of namespace " + imported.name)
		}
	}
	return scope, err
}

// checkUnchanged returns an error if a variable that existed before the run has another value now.
// nameSuffix is a text such as " of namespace a", which follows the variable's name in the error.
func (t *tx) checkUnchanged(nameSuffix string) error {
	const remedy = "which a later attempt would not repeat: change variables after the last checkpoint"
	var roots []codec.Root
	for name, v := range t.touched {
		if variable := t.inst.vars[name]; variable.item != nil { // a new variable has no item yet
			roots = append(roots, codec.Root{Name: name, Type: v.Type, Value: variable.value})
		}
	}
	if len(roots) == 0 {
		return nil
	}
	slices.SortFunc(roots, func(a, b codec.Root) int { return strings.Compare(a.Name, b.Name) })
	units, err := t.codec(t.env, t.live.lim.variable).Encode(roots)
	if err != nil { // the old values could be encoded, so an error proves a change
		return fmt.Errorf("the code has changed a variable%s, %s (%w)", nameSuffix, remedy, err)
	}
	for _, encoded := range units {
		old, err := item.ParseVar(encoded.Names[0], t.inst.vars[encoded.Names[0]].item)
		if err != nil {
			return err
		}
		if !t.hasSameValues(old.Data, encoded) {
			return fmt.Errorf("the code has changed the variable %s%s, %s", strings.Join(encoded.Names, " or "), nameSuffix, remedy)
		}
	}
	return nil
}

// hasSameValues reports whether the stored data of some variables has the values of their current
// encoding. A patch can have numbered the objects in stored data differently, so data with other
// bytes is decoded and encoded again for the comparison.
func (t *tx) hasSameValues(stored []byte, current codec.Unit) bool {
	if bytes.Equal(stored, current.Data) {
		return true
	}
	copies := make([]codec.Root, len(current.Names))
	for i, name := range current.Names {
		copies[i] = codec.Root{Name: name, Type: t.touched[name].Type, Value: reflect.New(t.inst.vars[name].value.Type()).Elem()}
	}
	coder := t.codec(t.env, t.live.lim.variable)
	if coder.Decode(stored, copies) != nil { // the stored unit has other variables than current
		return false
	}
	reencoded, err := coder.Encode(copies)
	return err == nil && bytes.Equal(reencoded[0].Data, current.Data)
}
