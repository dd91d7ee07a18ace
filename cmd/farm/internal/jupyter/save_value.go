package jupyter

import (
	"errors"
	"fmt"
	"go/types"
	"slices"

	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
	"farm/tasks"
)

// export returns a variable for a file. The kernel writes the JSON from the stored value, unless
// that needs methods which only a cell can call.
func (r *run) export(s *scope, name string, opt valuejson.ExportOptions) (valuejson.Exported, error) {
	if err := r.fetchValues(s, name); err != nil {
		return valuejson.Exported{}, err
	}
	exported, err := s.export(name, opt)
	if err != nil || !exported.NeedsCell {
		return exported, err
	}
	// A cell with only the name of the variable returns its JSON.
	info, err := r.runTask(s.namespace, name, ignoreEvent)
	if err != nil {
		return exported, err
	}
	// Missing says why the task has no JSON. The JSON of the kernel then stays, if there is any.
	switch {
	case info.Missing == "":
		exported.JSON, exported.Losses = info.Value, exported.CellLosses
	case exported.JSON == nil:
		return exported, fmt.Errorf("%w: %s: %s", tasks.ErrInvalid, name, info.Missing)
	}
	return exported, nil
}

// export calls valuejson.Export for a variable whose whole value the scope has.
func (s *scope) export(name string, opt valuejson.ExportOptions) (valuejson.Exported, error) {
	stored, err := namespace.LocateValue(s.items, name)
	if err != nil {
		return valuejson.Exported{}, err
	}
	engine, err := namespace.EngineOf(s.items)
	if err != nil {
		return valuejson.Exported{}, err
	}
	opt.HasText, opt.Column = s.hasText, records.ColumnOfTag
	opt.Methods = func(typ, method string) bool {
		isCalled := engine == namespace.EngineVM || method == "Error" // JSON does not find the methods of yaegi
		return isCalled && s.declarations[typ+"."+method] != ""
	}
	exported, err := valuejson.Export(stored.Data, stored.Root, opt)
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		return exported, fmt.Errorf("%w: the JSON of %s has more than %d bytes", tasks.ErrLimit, name, e.Limit)
	}
	if _, ok := errors.AsType[*codec.CycleError](err); ok {
		return exported, fmt.Errorf("%w: %s: %w", tasks.ErrInvalid, name, err)
	}
	return exported, err
}

// hasText reports whether a type that the namespace declares or imports has the method String or
// Error. path is the import path of the type's package.
func (s *scope) hasText(path, name string) bool {
	packages := []*types.Package{s.pkg} // grows by the imports of each visited package
	for i := 0; i < len(packages); i++ {
		if found, ok := packages[i].Scope().Lookup(name).(*types.TypeName); ok && packages[i].Path() == path {
			methods := types.NewMethodSet(types.NewPointer(found.Type()))
			return methods.Lookup(nil, "String") != nil || methods.Lookup(nil, "Error") != nil
		}
		for _, imported := range packages[i].Imports() {
			if !slices.Contains(packages, imported) {
				packages = append(packages, imported)
			}
		}
	}
	return false
}

// lossNotes describes the losses of a file, and the zeros of its table.
func lossNotes(losses []valuejson.Loss, zeros *records.Zeros) []string {
	for _, column := range valuejson.PlacesOf(losses, valuejson.LostOmission) {
		zeros.MarkFilled(column)
	}
	for _, column := range valuejson.PlacesOf(losses, valuejson.LostZero) {
		zeros.MarkUnknown(column)
	}
	return slices.Concat(valuejson.DataLosses(losses), valuejson.OtherForms(losses), zeros.Notes())
}
