package jupyter

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/tasks"
)

// maxLoadedJSON is the greatest size of the records of one %load as JSON, which repeats the names
// of the columns in each row.
const maxLoadedJSON = 256 << 20

// load runs %load. It reads the files with the type that the user has declared for the variable.
// Without such a type, a first pass infers one, unless the files can be read only once.
func (r *run) load(s step) error {
	name := s.args[0]
	if err := checkName(name); err != nil {
		return err
	}
	value, rereadable, err := openData(r.io, s, s.args[1:])
	if err != nil {
		return err
	}
	typ, err := r.declaredType(name)
	if err != nil {
		return err
	}
	isDeclared := typ != nil
	array, err := value.ReadArray(r.workCtx, tasks.MaxItemBytes)
	if err != nil {
		return err
	}
	if array != nil { // a .npy file
		return r.loadArray(name, array, isDeclared)
	}
	var inference *inferredType
	if !isDeclared && rereadable {
		value.Survey = new(records.Survey)
		if inference, err = r.infer(s, name, value.Paths, value.Survey); err != nil {
			return err
		}
		typ = inference.typ
	}
	value.ReadAs(typ)
	if err := value.ReadFiles(r.workCtx); err != nil {
		return err
	}
	before, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	set := func(variable string) error { return r.setLoaded(variable, value, typ) }
	if inference != nil {
		return r.assignInferred(before, name, inference, set)
	}
	return r.assign(before, name, "", set)
}

// setLoaded stores the content of files in a variable that shares no memory with others. typ is nil
// if they were read without a type.
func (r *run) setLoaded(name string, value *datafile.Value, typ *records.Type) error {
	isLargeList := len(value.JSON) > tasks.MaxSetBytes && value.JSON[0] == '['
	switch {
	case isLargeList && typ != nil:
		return r.setLargeList(name, value)
	case value.Strict:
		return r.namespace().SetJSON(r.waitCtx, name, value.JSON)
	}
	return r.namespace().SetJSONData(r.waitCtx, name, value.JSON)
}

// setLargeList sets a declared variable to a list whose JSON is too large for the farm. The kernel
// sends the list in the form in which a namespace stores it, which is much smaller.
func (r *run) setLargeList(name string, value *datafile.Value) error {
	s, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	// Set the variable in a local copy of the items.
	delta, err := namespace.SetJSONStrict(s.items, name, value.JSON, value.Strict)
	if err != nil {
		return err
	}
	s.items = s.items.Clone()
	delta.Apply(s.items)
	// A split into one part encodes the whole list.
	parts, err := s.split(name, 1)
	if err != nil {
		return err
	}
	return r.setList(r.namespace(), name, parts[0])
}

// declaredType returns the type that the user has given to a variable. It returns nil if the
// variable does not exist, or if %load has inferred its type and the user has not declared that
// since.
func (r *run) declaredType(name string) (*records.Type, error) {
	items, err := r.items(r.currentNamespace)
	if err != nil {
		return nil, err
	}
	declared, err := namespace.VariableType(items, name)
	if errors.Is(err, namespace.ErrNoVariable) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	memos, err := r.memos(r.workCtx)
	if err != nil {
		return nil, err
	}
	if isInferred := memos.Inferred[name].Hash == hashOfType(declared); isInferred {
		return nil, nil
	}
	return records.TypeOf(declared), nil
}

// openData prepares the reading of files with the flags of %load. It reports whether they can be
// read twice.
func openData(streams *console.Streams, s step, paths []string) (value *datafile.Value, rereadable bool, err error) {
	value = datafile.NewValue(streams, paths)
	value.MaxBytes = maxLoadedJSON
	if err := value.Configure("%load", s.options.data); err != nil {
		return nil, false, err
	}
	rereadable, err = value.CheckInputs()
	if err == nil {
		return value, rereadable, nil
	}
	for _, path := range value.Paths {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil, false, usage.MissingFile(&noFileError{path, err})
		}
	}
	return nil, false, err
}

// noFileError describes a missing file. It names the folder, because a notebook does not show that.
type noFileError struct {
	path string
	err  error
}

func (e *noFileError) Error() string {
	dir, err := os.Getwd()
	if err != nil || filepath.IsAbs(e.path) {
		return "there is no file " + e.path
	}
	return fmt.Sprintf("there is no file %s in the folder %s", e.path, dir)
}

func (e *noFileError) Unwrap() error { return e.err }
