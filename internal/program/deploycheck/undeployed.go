package deploycheck

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/types"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/value/schema"
)

// LostFields checks the first deployment against a namespace in which methods have already run
// without a deployment. It returns a refusal for each stored field that the new version lacks. No
// earlier description has these fields, but the namespace declares the struct of its last call.
func LostFields(next *schema.Description, ns *api.Namespace) (refusals []string) {
	const text = "%s.%s: existing namespaces have this field, but the version lacks it: to discard its data, add the line %s. %s"
	for _, s := range next.Structs {
		now := next.Types[s.Fields]
		declared := declaredFields(ns, s.Name)
		for _, v := range ns.GetVariables() {
			hasPlace := fieldNamed(now, v.Name) != nil || slices.Contains(now.Discards, v.Name)
			if s.Fields != noType && declared[v.Name] && !hasPlace && canHaveData(v.Type) {
				refusals = append(refusals, fmt.Sprintf(text, s.Name, v.Name, schema.RemovedField(v.Name), remedyRename))
			}
		}
	}
	return refusals
}

// canHaveData reports false for the type of a lock or of a removed field.
func canHaveData(typeText string) bool {
	empty := []string{"struct{}", "sync.Mutex", "sync.RWMutex", "sync.WaitGroup"}
	return !slices.Contains(empty, strings.TrimPrefix(typeText, "*"))
}

// declaredFields returns the names of the fields of a struct that a namespace declares.
func declaredFields(ns *api.Namespace, name string) map[string]bool {
	names := map[string]bool{}
	for _, d := range ns.GetDeclarations() {
		source, isNamesake := strings.CutPrefix(d.Source, "type "+name+" ")
		if !isNamesake {
			continue
		}
		parsed, _ := parser.ParseExpr(source)
		declared, isStruct := parsed.(*ast.StructType)
		if !isStruct {
			continue
		}
		for _, f := range declared.Fields.List {
			for _, field := range f.Names {
				names[field.Name] = true
			}
			if len(f.Names) == 0 { // an embedded field, such as *pkg.Base
				embedded := types.ExprString(f.Type)
				names[embedded[strings.LastIndexAny(embedded, "*.")+1:]] = true
			}
		}
	}
	return names
}
