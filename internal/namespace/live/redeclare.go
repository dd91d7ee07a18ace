package live

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
)

// A cell that declares a variable again makes a new one. If anything can still refer to the old
// variable, the run decodes it into a variable of the unit, together with all variables that refer
// to it. After the run it is memory without a name, which the codec stores with these variables.
//
// For example, after the cells "x := 1", "p := &x" and "x := 2", *p is still 1. A stored function
// literal that uses the old x is recaptured: package cell replaces it by a new literal, its
// successor, which captures the old variable as a closure.
//
// neededOldVars decides which old variables survive, prepareOldVars precedes their decoding, and
// keepUndeclared and addRecaptured follow the run.

// decodeTarget returns the variable into which the stored value of a variable is decoded.
func (u *unit) decodeTarget(name string) cell.Var {
	if old, ok := u.oldVars[name]; ok {
		return old
	}
	return u.varsByName[name]
}

// keepsValue reports whether the stored value of a variable is still in use when the unit starts.
// neededOld is the result of neededOldVars.
func (u *unit) keepsValue(name string, neededOld map[string]bool) bool {
	return neededOld[name] || (!u.newVars[name] && u.Env.Vars[name] != "")
}

// isRecaptured reports whether a stored function literal uses the old variable with this name.
func (u *unit) isRecaptured(name string) bool {
	for _, successor := range u.Recaptured {
		if slices.Contains(successor.Vars, name) {
			return true
		}
	}
	return false
}

// changesLiterals reports whether the unit replaces or removes stored function literals.
func (u *unit) changesLiterals() bool {
	for name := range u.changedNames {
		if cell.IsLiteral(name) {
			return true
		}
	}
	return len(u.Recaptured) > 0
}

// recapturingVars finds the variables that hold functions which use variables that the unit
// declares again. It maps each of them to the names of those redeclared variables. Of variables
// that share memory, it lists only the owner, whose item has the data of all.
func (l *Loaded) recapturingVars(u *unit) (map[string][]string, error) {
	if len(u.Recaptured) == 0 {
		return nil, nil
	}
	referrers := map[string][]string{}
	for key, data := range l.items {
		name, ok := strings.CutPrefix(key, item.VarPrefix)
		if !ok || !item.HoldsFuncs(data) {
			continue
		}
		v, err := item.ParseVar(key, data)
		if err != nil {
			return nil, err
		}
		for _, f := range v.Funcs {
			if successor, ok := u.Recaptured[f]; ok {
				referrers[name] = append(referrers[name], successor.Vars...)
			}
		}
	}
	return referrers, nil
}

// neededOldVars returns the names of the redeclared variables to which the cell, or a variable that
// keeps its value, can still refer.
func (l *Loaded) neededOldVars(u *unit) (map[string]bool, error) {
	if len(u.Redeclared) == 0 {
		return nil, nil
	}
	// refersTo has, for each variable, the redeclared variables that its value can lead to.
	refersTo := map[string][]string{}
	referrers, err := l.recapturingVars(u)
	if err != nil {
		return nil, err
	}
	var queue []string // redeclared variables that are known to be needed
	for _, redeclared := range u.Redeclared {
		// The cell can read the old variable, or can end before the declaration.
		if redeclared.Used || redeclared.Done != "" {
			queue = append(queue, redeclared.Name)
		}
		sharing, err := l.sharingVars(redeclared.Name)
		if err != nil {
			return nil, err
		}
		for _, name := range sharing {
			refersTo[name] = append(refersTo[name], redeclared.Name)
		}
	}
	for referrer, captured := range referrers {
		sharing, err := l.sharingVars(referrer)
		if err != nil {
			return nil, err
		}
		for _, name := range sharing {
			refersTo[name] = append(refersTo[name], captured...)
		}
	}
	for name, oldNames := range refersTo {
		if u.keepsValue(name, nil) {
			queue = append(queue, oldNames...)
		}
	}
	// The value of a needed old variable can lead to further old variables.
	needed := map[string]bool{}
	for i := 0; i < len(queue); i++ { // the list grows
		if name := queue[i]; !needed[name] {
			needed[name] = true
			queue = append(queue, refersTo[name]...)
		}
	}
	return needed, nil
}

// prepareOldVars makes loadVars decode the old variables and everything that refers to them. The
// values that the engine already holds are useless, because their references lead to the memory of
// the new variables. It returns the result of neededOldVars.
func (t *tx) prepareOldVars(u *unit) (map[string]bool, error) {
	needed, err := t.live.neededOldVars(u)
	if err != nil || len(needed) == 0 {
		return nil, err
	}
	t.hasOldVars = true
	for _, redeclared := range u.Redeclared {
		t.inst.vars[redeclared.Old.Name].clear()
		if redeclared.Done != "" {
			t.inst.vars[redeclared.Done].clear()
		}
	}
	referrers, err := t.live.recapturingVars(u)
	for name := range referrers {
		if variable := t.inst.vars[name]; variable != nil {
			variable.item = nil
		}
	}
	return needed, err
}

// keepUndeclared handles a cell that has ended before it has declared a variable again: the name
// then still means the old variable. Compiled functions use the memory of the new variable, so if
// functions run after the cell, the old value is copied there.
func (t *tx) keepUndeclared(u *unit, functionsFollow bool) {
	for _, redeclared := range u.Redeclared {
		// redeclared.Done names a bool that the declaration sets. It is empty if the cell cannot
		// succeed without reaching the declaration.
		if redeclared.Done == "" || t.inst.vars[redeclared.Done].value.Bool() {
			continue
		}
		old := t.inst.vars[redeclared.Old.Name].value
		if functionsFollow {
			t.inst.vars[redeclared.Name].value.Set(old)
			continue
		}
		if t.undeclared == nil {
			t.undeclared = map[string]reflect.Value{}
		}
		t.undeclared[redeclared.Name] = old
	}
}

// addRecaptured adds the successors of function literals to the delta. decls names the declarations
// that an encoded value needs.
func (t *tx) addRecaptured(decls []string) {
	for _, name := range decls {
		key := item.DeclPrefix + name
		if d := t.env.Find(name); d != nil && cell.IsLiteral(name) && t.live.items[key] == nil {
			t.put(key, item.Decl{Kind: byte(d.Kind), Source: d.Source}.Encode())
		}
	}
}

// recapturer decodes the functions whose literals use old variables as closures over these
// variables.
type recapturer struct {
	*vmEngine
	unit *unit
	inst *instance
}

// MakeFunc implements codec.FuncEngine.
func (r recapturer) MakeFunc(rt reflect.Type, name string, stored []reflect.Value) (unsafe.Pointer, error) {
	// The part before "#" names the outermost function literal.
	literal, path, _ := strings.Cut(name, "#")
	successor, ok := r.unit.Recaptured[literal]
	if !ok {
		return r.vmEngine.MakeFunc(rt, name, stored)
	}
	name = successor.Name + "#" + path
	params, err := r.machine.CapturedParams(name, r.loadedObjects())
	if err != nil {
		return nil, err
	}
	captured := slices.Clone(stored)
	// The successor also captures the old variables. Insert pointers to them among the stored ones.
	for i, param := range params {
		if !slices.Contains(successor.Vars, param) {
			continue
		}
		if i > len(captured) {
			return nil, fmt.Errorf("the stored value has only %d captured variables", len(stored))
		}
		old := r.inst.vars[r.unit.oldVars[param].Name].value.Addr()
		pointer := reflect.New(old.Type()).Elem()
		pointer.Set(old)
		captured = slices.Insert(captured, i, pointer)
	}
	return r.vmEngine.MakeFunc(rt, name, captured)
}
