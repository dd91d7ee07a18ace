package jupyter

import (
	"errors"

	"farm/cmd/farm/internal/data/datafile"
	"farm/cmd/farm/internal/data/records"
	"farm/namespace"
)

// load runs %load.
func (r *run) load(s step) error {
	name, value := s.args[0], datafile.NewValue(r.io, s.args[1:])
	if err := value.Read("%load", s.flags); err != nil {
		return err
	}
	if _, err := value.CheckInputs(); err != nil {
		return err
	}
	items, err := r.items(r.name)
	if err != nil {
		return err
	}
	var typ *records.Type
	if declared, err := namespace.VariableType(items, name); err == nil {
		typ = records.TypeOf(declared)
	} else if !errors.Is(err, namespace.ErrNoVariable) {
		return err
	}
	value.ReadAs(typ)
	if err := value.ReadFiles(r.work); err != nil {
		return err
	}
	set := r.namespace().SetJSON
	if value.Strict {
		set = r.namespace().SetJSONStrict
	}
	if err := set(r.wait, name, value.JSON); err != nil {
		return err
	}
	if typ == nil && value.SawTable && value.JSON[1] == '{' {
		r.out.note("%s had no type, so its rows are maps. For typed columns, declare it as a list of structs before %%load.", name)
	}
	return nil
}
