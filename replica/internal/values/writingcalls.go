package values

import (
	"slices"
	"strings"

	"farm/internal/namespace"
	"farm/internal/work/nsimport"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// AddWritingCalls finds the imported namespaces that a submitted cell seems to change by calling
// their functions or methods, and marks these imports as written. The log carries the marks, so
// other nodes need not repeat the analysis.
func (v *Values) AddWritingCalls(submits ...*record.Submit) {
	var cache map[string]*nsimport.Members
	members := func(name string) *nsimport.Members {
		if cache == nil {
			cache = map[string]*nsimport.Members{}
		}
		if cache[name] == nil {
			cache[name] = v.membersOf(name)
		}
		return cache[name]
	}
	for _, submit := range submits {
		if submit.Options == nil || submit.Options.Sharing == nil {
			continue
		}
		imports := submit.Options.Sharing.Imports
		isUnmarked := func(im record.Import) bool { return !im.Written }
		// A cell with too many imports will be refused anyway.
		if len(imports) > record.MaxImports || !slices.ContainsFunc(imports, isUnmarked) {
			continue
		}
		work, err := apiconv.Work(&record.Task{ID: submit.ID, Kind: submit.Kind, Body: submit.Body})
		if err != nil {
			continue
		}
		written := nsimport.WrittenByCalls(work.Source, members)
		for i := range imports {
			imports[i].Written = imports[i].Written || slices.Contains(written, imports[i].Name)
		}
	}
}

// membersOf returns the names of the variables of a namespace, and the source of its declarations.
func (v *Values) membersOf(name string) *nsimport.Members {
	members := &nsimport.Members{Variables: map[string]bool{}, Sources: map[string][]string{}}
	items := namespace.Items{} // the declarations
	v.store.FSM.View(func(s *scheduler.State) {
		s.StoredItems(name, 0, func(it record.Item, _ uint64) {
			if variable, ok := strings.CutPrefix(it.Key, variablePrefix); ok {
				members.Variables[variable] = true
			} else if it.Manifest == nil {
				items[it.Key] = it.Value
			}
		})
	})
	declarations, _ := namespace.Declarations(items) // without them, each call counts as a write
	for _, decl := range declarations {
		switch decl.Kind {
		case "import":
			members.UsesLibrary = members.UsesLibrary || decl.Source == nsimport.Library
		case "method": // the key is "Type.Method"
			_, method, _ := strings.Cut(decl.Key, ".")
			members.Sources["."+method] = append(members.Sources["."+method], decl.Source)
		default: // the key can list several names
			for declared := range strings.SplitSeq(decl.Key, ",") {
				members.Sources[declared] = []string{decl.Source}
			}
		}
	}
	return members
}
