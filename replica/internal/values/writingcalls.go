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
func (n *Values) AddWritingCalls(submits ...*record.Submit) {
	var known map[string]*nsimport.Members
	members := func(name string) *nsimport.Members {
		if known == nil {
			known = map[string]*nsimport.Members{}
		}
		if known[name] == nil {
			known[name] = n.membersOf(name)
		}
		return known[name]
	}
	for _, c := range submits {
		if c.Options == nil || c.Options.Sharing == nil {
			continue
		}
		imports := c.Options.Sharing.Imports
		// Skip a cell with too many imports, and one whose imports are all marked already.
		if len(imports) > record.MaxImports || !slices.ContainsFunc(imports, func(im record.Import) bool { return !im.Written }) {
			continue
		}
		work, err := apiconv.Work(&record.Task{ID: c.ID, Kind: c.Kind, Body: c.Body})
		if err != nil {
			continue
		}
		written := nsimport.WrittenByCalls(work.Source, members)
		for i := range imports {
			imports[i].Written = imports[i].Written || slices.Contains(written, imports[i].Name)
		}
	}
}

// membersOf describes the current content of a namespace.
func (n *Values) membersOf(name string) *nsimport.Members {
	m, items := &nsimport.Members{Variables: map[string]bool{}, Sources: map[string][]string{}}, namespace.Items{}
	n.store.FSM.View(func(s *scheduler.State) {
		s.StoredItems(name, 0, func(it record.Item, _ uint64) {
			if variable, ok := strings.CutPrefix(it.Key, "v/"); ok {
				m.Variables[variable] = true
			} else if it.Manifest == nil {
				items[it.Key] = it.Value
			}
		})
	})
	declarations, _ := namespace.Declarations(items) // without them, each call counts as a write
	for _, d := range declarations {
		// The key of a method is "Type.Method". Other keys can list several names, separated by
		// commas.
		switch _, method, _ := strings.Cut(d.Key, "."); d.Kind {
		case "import":
			m.UsesLibrary = m.UsesLibrary || d.Source == nsimport.Library
		case "method":
			m.Sources["."+method] = append(m.Sources["."+method], d.Source)
		default:
			for declared := range strings.SplitSeq(d.Key, ",") {
				m.Sources[declared] = []string{d.Source}
			}
		}
	}
	return m
}
