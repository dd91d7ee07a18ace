package jupyter

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"go/format"
	"go/types"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/engine/cell"
	"farm/internal/tables/records"
)

// If the user has not declared the variable of a %load, the kernel infers a type from the data and
// declares that. The memos keep a hash of the type, by which the next %load knows that it may
// replace the declaration.

// rowSuffix follows the name of a variable in the name of the type that %load declares for its
// rows.
const rowSuffix = "Row"

// inferredType is a type that %load has found for a variable.
type inferredType struct {
	declaration string // source of a cell
	typ         *records.Type
	memo        inferredMemo
	remarks     []string
}

// inferredMemo lets a later %load of the variable see that the user has not changed its type.
type inferredMemo struct {
	Hash string `json:"hash"`          // of the type, with the definition of its elements
	Row  string `json:"row,omitempty"` // the name of the type of the rows
}

// hashOfType identifies a type together with the definition of its elements.
func hashOfType(t types.Type) string {
	text := types.TypeString(t, nil)
	if list, ok := t.(*types.Slice); ok {
		text += " " + types.TypeString(list.Elem().Underlying(), nil)
	}
	hash := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", hash[:8])
}

// infer reads files without a type, and returns a type for their content. It records its
// observations about the columns in survey, and does not change the namespace.
func (r *run) infer(s step, name string, paths []string, survey *records.Survey) (*inferredType, error) {
	// %load reads the files again with the inferred type, and only that pass prints warnings.
	value, _, err := openData(&console.Streams{In: r.io.In, Out: io.Discard, Err: io.Discard}, s, paths)
	if err != nil {
		return nil, err
	}
	value.Survey = survey
	value.ReadAs(nil)
	if err := value.ReadFiles(r.workCtx); err != nil {
		return nil, err
	}
	before, err := r.scope(r.currentNamespace)
	if err != nil {
		return nil, err
	}
	memos, err := r.memos(r.workCtx)
	if err != nil {
		return nil, err
	}

	// Infer the type, and collect the imports that it needs.
	imports := map[string]string{} // the local name for each path
	earlier := before.earlierType(name, memos.Inferred[name])
	inference := records.Inference{Missing: value.Missing, Dates: value.Dates, Earlier: earlier, Qualify: func(p string) string {
		imports[p] = before.nameForImport(p, name)
		return imports[p]
	}}
	if value.SawTable {
		inference.Table = survey
	}
	source, isRow := inference.Infer(value.JSON)

	// Write the cell that declares the imports, the type of the rows and the variable.
	result := &inferredType{remarks: inference.Notes}
	text := importsText(imports)
	if isRow {
		result.memo.Row = before.nameForRow(name, memos.Inferred[name])
		text += fmt.Sprintf("type %s %s\n", result.memo.Row, source)
		source = "[]" + result.memo.Row
	} else if earlier != nil { // this file has no rows; keep the name for the next file that has some
		result.memo.Row = memos.Inferred[name].Row
	}
	formatted, err := format.Source(fmt.Appendf(nil, "%svar %s %s", text, name, source))
	if err != nil {
		return nil, err
	}
	result.declaration = strings.ReplaceAll(string(formatted), "\n\n", "\n")

	// Compile that cell without running it, to get the checked type.
	after, err := r.scopeAfter(r.currentNamespace, cell.Replacing(result.declaration))
	if err != nil {
		return nil, fmt.Errorf("the type of the data does not fit the namespace, so declare %s yourself: %w\n%s", name, err, result.declaration)
	}
	checked := after.typeOf(name)
	result.typ = records.TypeOf(checked)
	result.memo.Hash = hashOfType(checked)
	if earlier != nil {
		result.remarks = append(result.remarks, records.Changes(name, earlier, checked)...)
	}
	return result, nil
}

// assignInferred is assign for a variable with an inferred type. It also shows and records the
// declaration.
func (r *run) assignInferred(before *scope, name string, result *inferredType, set func(variable string) error) error {
	declaration := result.declaration
	if t := before.typeOf(name); t != nil && hashOfType(t) == result.memo.Hash {
		declaration = "" // the variable has this type already
	}
	if err := r.assign(before, name, declaration, set); err != nil {
		return err
	}
	fmt.Fprintln(r.io.Out, present.Visible(result.declaration))
	for _, remark := range result.remarks {
		r.io.Message("%s", remark)
	}
	return r.changeInferred(func(inferred map[string]inferredMemo) {
		// Forget the variables that are gone together with the type of their rows.
		maps.DeleteFunc(inferred, func(variable string, memo inferredMemo) bool {
			return before.typeOf(variable) == nil && !before.hasRowType(memo)
		})
		inferred[name] = result.memo
	})
}

// earlierType returns the type that the last %load has inferred for a variable, or nil if the
// namespace no longer has it.
func (s *scope) earlierType(variable string, earlier inferredMemo) types.Type {
	if t := s.typeOf(variable); t != nil && hashOfType(t) == earlier.Hash {
		return t
	}
	if s.hasRowType(earlier) {
		return types.NewSlice(s.pkg.Scope().Lookup(earlier.Row).Type())
	}
	return nil
}

// explainInferred adds a remedy to the failure of a cell that would compile if the lists of %load
// had the type []any instead of their inferred types.
func (r *run) explainInferred(failure error, code string) error {
	cellErr, ok := errors.AsType[*cellError](failure)
	if !ok || cellErr.kind != "compile" {
		return failure
	}
	memos, err := r.memos(r.workCtx)
	if err != nil {
		return failure
	}
	var declarations []string
	for _, name := range slices.Sorted(maps.Keys(memos.Inferred)) {
		if memos.Inferred[name].Row != "" && strings.Contains(code, name) {
			declarations = append(declarations, fmt.Sprintf("var %s []any", name))
		}
	}
	untyped := strings.Join(declarations, "; ")
	if untyped == "" {
		return failure
	}
	if _, err := r.scopeAfter(r.currentNamespace, cell.Replacing(untyped+"\n"+code)); err != nil {
		return failure
	}
	advice := fmt.Sprintf("%%load has made structs of the rows, but this cell needs maps: write %q before %%load, or use the fields.\n", untyped)
	return &cellError{kind: cellErr.kind, message: cellErr.message, text: cellErr.text + advice}
}

// importsText returns the import declarations for local names by their paths.
func importsText(imports map[string]string) (text string) {
	for _, p := range slices.Sorted(maps.Keys(imports)) {
		if imports[p] == path.Base(p) {
			text += fmt.Sprintf("import %q\n", p)
		} else {
			text += fmt.Sprintf("import %s %q\n", imports[p], p)
		}
	}
	return text
}

// nameForImport returns a name under which a cell that declares a variable can import a package.
func (s *scope) nameForImport(importPath, variable string) string {
	return firstName(path.Base(importPath), func(name string) bool {
		return name != variable && (s.imports[name] == importPath || s.isFree(name))
	})
}

// nameForRow returns the name for the type of a variable's rows. The name is either free, or that
// of the type which an earlier %load has declared.
func (s *scope) nameForRow(variable string, earlier inferredMemo) string {
	hasVariable := earlier.Row != "" && s.typeOf(variable) != nil
	if hasVariable || s.hasRowType(earlier) {
		return earlier.Row
	}
	return firstName(variable+rowSuffix, s.isFree)
}

// hasRowType reports whether the type of rows that %load has declared still exists, even if its
// variable does not.
func (s *scope) hasRowType(earlier inferredMemo) bool {
	row, ok := s.pkg.Scope().Lookup(earlier.Row).(*types.TypeName)
	return ok && hashOfType(types.NewSlice(row.Type())) == earlier.Hash
}

func (s *scope) isFree(name string) bool {
	return s.imports[name] == "" && s.pkg.Scope().Lookup(name) == nil
}

// firstName returns the first of base, base2, base3 and so on for which suits reports true.
func firstName(base string, suits func(string) bool) string {
	name := base
	for n := 2; !suits(name); n++ {
		name = base + strconv.Itoa(n)
	}
	return name
}
